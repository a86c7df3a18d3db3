package io.github.gregorbroker;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Supplies parameters of the type {@link KafkaCluster} to JUnit Jupiter, and prints its log if a test fails.
 *
 * <p>Each test gets a new cluster, which its {@code BeforeEach} and {@code AfterEach} methods get too. If the
 * constructor or a {@code BeforeAll} method has such a parameter, all tests of the class share that cluster, except
 * for methods and nested classes with an annotation of their own, which replaces all options.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD})
@ExtendWith(GregorExtension.class)
public @interface GregorTest {
    /** The number of nodes. */
    int nodes() default 1;

    /** Topics to create, as {@code name} or {@code name:partitions}. */
    String[] topics() default {};

    /** Users for SCRAM, as {@code name:password}. All clients must then log in. */
    String[] users() default {};

    /** Whether the brokers and the schema registry use TLS. */
    boolean tls() default false;

    /** Kafka's server properties, as {@code key=value}. */
    String[] properties() default {};

    /** A fixed address for node 1, such as {@code localhost:9092}. The others get the next ports. */
    String listen() default "";
}
