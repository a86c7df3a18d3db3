package conformance;

import java.lang.reflect.Field;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.function.Consumer;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.server.authorizer.Authorizer;

import kafka.server.ControllerServer;

/**
 * Replaces the principal builder of GroupAuthorizerIntegrationTest, a Java class that names all clients Group:client and all
 * nodes Group:broker. Here clients log in as a user without privileges, and nodes as a super user. The client's name is translated
 * in the access control entries of the test. gregor makes all decisions about permissions.
 */
public final class GroupPrincipals {
    private static final String IN_TEST = "Group:client", IN_SERVER = "User:plain-user1";

    private GroupPrincipals() { }

    /** Requires logins if the test asks for its principal builder, and returns whether it does. */
    public static boolean replaceBuilder(Spec s) {
        if (!s.properties.getOrDefault("principal.builder.class", "").endsWith("$GroupPrincipalBuilder")) return false;
        s.properties.keySet().removeAll(List.of("principal.builder.class", "super.users"));
        s.brokerSecurity = s.controllerSecurity = "SASL_PLAINTEXT";
        return true;
    }

    /** Adds the login of Group:client to the configuration of a client. */
    public static Map<String, Object> asClient(Map<String, Object> config) { return withLogin(config, "plain-user1"); }

    private static Map<String, Object> withLogin(Map<String, Object> config, String user) {
        Map<String, Object> out = new HashMap<>(config);
        out.putAll(Map.of("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.jaas.config",
            "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"" + user + "\" password=\"" + user + "-secret\";"));
        return out;
    }

    private static Admin superUser(Cluster c) { return Admin.create(withLogin(Map.of("bootstrap.servers", c.bootstrapServers()), "plain-admin")); }

    /** Returns the server's entries, with the names that the test uses. */
    public static List<AclBinding> describe(Cluster c, AclBindingFilter filter) throws ExecutionException, InterruptedException {
        try (Admin admin = superUser(c)) {
            return admin.describeAcls(AclBindingFilter.ANY).values().get().stream().map(b -> rename(b, IN_SERVER, IN_TEST)).filter(filter::matches).toList();
        }
    }

    private static AclBinding rename(AclBinding b, String from, String to) {
        AccessControlEntry e = b.entry();
        return new AclBinding(b.pattern(), new AccessControlEntry(e.principal().replace(from, to), e.host(), e.operation(), e.permissionType()));
    }

    /** Returns a controller object that has nothing but an authorizer. This authorizer reads and changes entries with requests. */
    public static ControllerServer controller(Cluster c, Consumer<String> unknown) {
        Authorizer authorizer = BrokerView.proxy(Authorizer.class, "authorizer", (method, args) -> {
            switch (method) {
                case "acls" -> { return describe(c, (AclBindingFilter) args[0]); }
                case "createAcls" -> create(c, (List<?>) args[1]);
                case "deleteAcls" -> delete(c, (List<?>) args[1]);
                default -> unknown.accept("Authorizer." + method);
            }
            c.awaitMetadata();
            return List.of(CompletableFuture.completedFuture(null));
        });
        try {                                                        // the constructor would need a whole server
            Field unsafe = sun.misc.Unsafe.class.getDeclaredField("theUnsafe");
            unsafe.setAccessible(true);
            ControllerServer server = (ControllerServer) ((sun.misc.Unsafe) unsafe.get(null)).allocateInstance(ControllerServer.class);
            server.authorizerPlugin_$eq(scala.Option.apply(Plugin.wrapInstance(authorizer, null, "authorizer.class.name")));
            return server;
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException(e);
        }
    }

    private static void create(Cluster c, List<?> bindings) throws Exception {
        try (Admin admin = superUser(c)) {
            admin.createAcls(bindings.stream().map(b -> rename((AclBinding) b, IN_TEST, IN_SERVER)).toList()).all().get();
        }
    }

    private static void delete(Cluster c, List<?> filters) throws Exception {
        try (Admin admin = superUser(c)) {
            for (Object filter : filters) {
                admin.deleteAcls(describe(c, (AclBindingFilter) filter).stream().map(b -> rename(b, IN_TEST, IN_SERVER).toFilter()).toList()).all().get();
            }
        }
    }
}
