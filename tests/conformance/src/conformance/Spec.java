package conformance;

import java.util.Map;
import java.util.TreeMap;

/** Describes the cluster that a test asks for. */
public final class Spec {
    public int brokers = 1, controllers = 1, disks = 1;
    public boolean combined, standalone;
    public boolean metrics = true;                                   // the nodes open their HTTP ports
    public String brokerListener = "EXTERNAL", controllerListener = "CONTROLLER";
    public String brokerSecurity = "PLAINTEXT", controllerSecurity = "PLAINTEXT";
    public String metadataVersion;                                   // null for the newest version of the server
    public final Map<String, Short> features = new TreeMap<>();
    public final Map<String, String> properties = new TreeMap<>();
    public final Map<Integer, Map<String, String>> perServer = new TreeMap<>();
}
