package io.ottla.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/**
 * Replaces {@code @EmbeddedKafka}: starts a cluster with the test's application context, and registers the beans
 * {@code embeddedKafka} (an {@code EmbeddedKafkaBroker}) and {@code ottla} (an {@link io.ottla.Ottla}).
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.TYPE)
@ExtendWith({SpringExtension.class, BrokerParameterResolver.class})
public @interface EmbeddedOttla {
    /** The number of nodes: 1 or 3. */
    int count() default 1;

    /** The number of partitions of each topic. */
    int partitions() default 2;

    /** The names of topics to create. Property placeholders are resolved. */
    String[] topics() default {};

    /** Broker settings, each as a line of a properties file. Property placeholders are resolved. */
    String[] brokerProperties() default {};

    /** A further property to set to the bootstrap servers. */
    String bootstrapServersProperty() default "";
}
