import java.io.File;
import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertStore;
import java.security.cert.CertificateFactory;
import java.security.cert.CollectionCertStoreParameters;
import java.security.cert.PKIXBuilderParameters;
import java.security.cert.X509Certificate;
import javax.net.ssl.CertPathTrustManagerParameters;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;

/** Prints Java's version, and a line for each chain with the roles in which Kafka's trust manager accepts it. */
public class Verdicts {
    public static void main(String[] args) {
        System.out.println(System.getProperty("java.version"));
        for (int i = 1; i < args.length; i++) {
            String path = args[0] + "/" + args[i];
            System.out.println((accepts(path, true) ? " java-client" : "") + (accepts(path, false) ? " java-server" : ""));
        }
    }

    static boolean accepts(String path, boolean asClient) {
        try {
            KeyStore store = KeyStore.getInstance("PKCS12");
            store.load(null, null);
            for (X509Certificate c : read(path + ".trusted")) store.setCertificateEntry("c" + store.size(), c);
            TrustManagerFactory factory = TrustManagerFactory.getInstance("PKIX");
            if (new File(path + ".lists").exists()) factory.init(withLists(store, path + ".lists"));
            else factory.init(store);
            X509TrustManager manager = (X509TrustManager) factory.getTrustManagers()[0];
            // These are the types of authentication in a handshake of TLS 1.3.
            if (asClient) manager.checkClientTrusted(read(path + ".sent"), "EC");
            else manager.checkServerTrusted(read(path + ".sent"), "UNKNOWN");
            return true;
        } catch (Exception e) {
            return false;
        }
    }

    /** Turns the revocation checks on. The lists come from a file, but get the same checks as downloaded ones. */
    static CertPathTrustManagerParameters withLists(KeyStore store, String path) throws Exception {
        try (FileInputStream in = new FileInputStream(path)) {
            var lists = new CollectionCertStoreParameters(CertificateFactory.getInstance("X.509").generateCRLs(in));
            var parameters = new PKIXBuilderParameters(store, null);
            parameters.addCertStore(CertStore.getInstance("Collection", lists));
            return new CertPathTrustManagerParameters(parameters);
        }
    }

    static X509Certificate[] read(String path) throws Exception {
        try (FileInputStream in = new FileInputStream(path)) {
            return CertificateFactory.getInstance("X.509").generateCertificates(in).toArray(new X509Certificate[0]);
        }
    }
}
