package io.github.gregorbroker;

import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;

/** Implements {@link GregorTest}. Its state is in JUnit's stores, so tests may run in parallel. */
final class GregorExtension implements BeforeAllCallback, ParameterResolver, AfterEachCallback {
    private static final Namespace NAMESPACE = Namespace.create(GregorExtension.class);

    @Override
    public void beforeAll(ExtensionContext context) {
        refuseSpring(context.getRequiredTestClass());
    }

    /** Spring would silently connect to the developer's own localhost:9092. */
    private static void refuseSpring(Class<?> testClass) {
        boolean usesSpring = AnnotationSupport.findRepeatableAnnotations(testClass, ExtendWith.class).stream()
                .flatMap(extensions -> Stream.of(extensions.value()))
                .anyMatch(extension -> extension.getSimpleName().equals("SpringExtension"));
        if (usesSpring) {
            throw new ExtensionConfigurationException("@GregorTest does not configure Spring: keep KafkaCluster.start()"
                    + " in a static field, and set spring.kafka.bootstrap-servers with @DynamicPropertySource");
        }
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == KafkaCluster.class;
    }

    @Override
    @SuppressWarnings("deprecation") // JUnit 5 has no computeIfAbsent
    public KafkaCluster resolveParameter(ParameterContext parameter, ExtensionContext context) {
        refuseSpring(context.getRequiredTestClass());
        ExtensionContext annotated = closestAnnotated(context);
        GregorTest options = annotationOf(annotated).orElseThrow();
        return context.getStore(NAMESPACE)
                .getOrComputeIfAbsent(annotated.getUniqueId(), id -> new Resource(options), Resource.class)
                .cluster;
    }

    @Override
    public void afterEach(ExtensionContext context) {
        if (context.getExecutionException().isEmpty()) {
            return;
        }
        Resource used = context.getStore(NAMESPACE).get(closestAnnotated(context).getUniqueId(), Resource.class);
        if (used != null) {
            System.err.println("End of gregor's log (" + context.getDisplayName() + "):\n" + used.cluster.log());
        }
    }

    private static Optional<GregorTest> annotationOf(ExtensionContext context) {
        return AnnotationSupport.findAnnotation(context.getElement(), GregorTest.class);
    }

    private static ExtensionContext closestAnnotated(ExtensionContext context) {
        return annotationOf(context).isPresent() ? context : closestAnnotated(context.getParent().orElseThrow());
    }

    @SuppressWarnings("deprecation") // JUnit before 5.13 closes only a CloseableResource
    private static final class Resource implements AutoCloseable, ExtensionContext.Store.CloseableResource {
        final KafkaCluster cluster;

        Resource(GregorTest options) {
            KafkaCluster.Builder builder = KafkaCluster.builder().nodes(options.nodes()).with("--tls=" + options.tls());
            Stream.of(options.topics()).forEach(topic -> builder.with("--topic=" + topic));
            Stream.of(options.users()).forEach(user -> builder.with("--user=" + user));
            Stream.of(options.properties()).forEach(property -> builder.with("--override=" + property));
            cluster = builder.listen(options.listen()).start();
        }

        @Override
        public void close() {
            cluster.close();
        }
    }
}
