package shop;

import io.ottla.Ottla;
import io.ottla.junit.OttlaExtension;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

/** Holds a cluster until it is killed. */
@ExtendWith(OttlaExtension.class)
class Hold {
    @Test
    void hold(Ottla kafka) throws Exception {
        Files.writeString(Path.of("held"), Long.toString(kafka.pid()));
        Thread.currentThread().join();
    }
}
