package io.ottla.spring;

import java.lang.reflect.Method;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/** Resolves a method's plain {@code EmbeddedKafkaBroker} parameter, as {@code @EmbeddedKafka} does. */
final class BrokerParameterResolver implements ParameterResolver {
    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        // Spring resolves annotated parameters and those of constructors, and JUnit allows only one resolver.
        return parameter.getParameter().getType() == EmbeddedKafkaBroker.class
            && parameter.getDeclaringExecutable() instanceof Method
            && parameter.getParameter().getAnnotations().length == 0;
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return SpringExtension.getApplicationContext(context).getBean(EmbeddedKafkaBroker.BEAN_NAME);
    }
}
