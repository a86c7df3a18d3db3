import java.io.File;
import java.io.FileReader;
import java.net.InetSocketAddress;
import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;

import org.apache.log4j.BasicConfigurator;
import org.apache.log4j.Level;
import org.apache.log4j.Logger;
import org.apache.zookeeper.server.ServerCnxnFactory;
import org.apache.zookeeper.server.ZooKeeperServer;

/**
 * Runs a broker of Kafka 2.x and its ZooKeeper in one process. It takes the arguments of kafka-server-start.sh, with the
 * configuration of a node that is broker and controller. ZooKeeper gets the address of the last listener, the controller's.
 */
public class WithZooKeeper {
    public static void main(String[] args) throws Exception {
        BasicConfigurator.configure();
        Logger.getRootLogger().setLevel(Level.INFO);
        Properties config = new Properties();
        config.load(new FileReader(args[0]));
        String listeners = config.getProperty("listeners");
        String forClients = listeners.substring(0, listeners.lastIndexOf(','));
        URI controller = new URI(listeners.substring(forClients.length() + 1));

        File data = new File(new File(args[0]).getParentFile(), "zookeeper");
        ServerCnxnFactory.createFactory(new InetSocketAddress(controller.getHost(), controller.getPort()), 10)
            .startup(new ZooKeeperServer(data, data, 3000));

        // The broker connects to itself without SASL, because its SASL client needs Subject.getSubject, which Java 24 has disabled.
        String withOwn = forClients + ",OWN://" + controller.getHost() + ":0";
        String protocols = config.getProperty("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT");
        List<String> all = new ArrayList<>(List.of(args));
        for (String setting : List.of("process.roles=", "controller.listener.names=", "broker.id=" + config.getProperty("node.id"),
                "listeners=" + withOwn, "advertised.listeners=" + withOwn, "inter.broker.listener.name=OWN",
                "listener.security.protocol.map=" + protocols + ",OWN:PLAINTEXT",
                "zookeeper.connect=" + controller.getAuthority(), "zookeeper.session.timeout.ms=60000")) {
            all.addAll(List.of("--override", setting));
        }
        kafka.Kafka.main(all.toArray(new String[0]));
    }
}
