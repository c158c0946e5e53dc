package io.ottla;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.grack.nanojson.JsonObject;
import com.grack.nanojson.JsonParser;
import java.io.IOException;
import java.io.Reader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;

/** The {@code ottla dev} process, which runs for as long as this JVM holds its standard input open. */
final class DevProcess {
    private static final Duration STOP_TIMEOUT = Duration.ofSeconds(30);
    private static final Duration LOG_TIMEOUT = Duration.ofSeconds(1);
    private static final int LOG_TAIL_CHARS = 64 * 1024;
    private static final Path SETSID = Path.of("/usr/bin/setsid");

    private final Process process;
    private final StringBuffer log = new StringBuffer();
    private final Thread logReader;
    private boolean stopped;

    DevProcess(List<String> arguments) {
        ProcessBuilder builder = new ProcessBuilder(Binary.path(), "dev");
        builder.command().addAll(arguments);
        // In a session of its own, the server can still clean up when the runner's process group is killed.
        if (Files.isExecutable(SETSID)) {
            builder.command().addFirst(SETSID.toString());
        }
        try {
            process = builder.start();
        } catch (IOException error) {
            throw new OttlaException(error.getMessage(), error);
        }
        logReader = Thread.ofPlatform().daemon().name("ottla-log").start(this::readLog);
    }

    /** Returns the server's addresses. After a failure, the process has ended. */
    JsonObject waitReady(Duration timeout) {
        FutureTask<JsonObject> addresses = new FutureTask<>(() -> {
            String line = process.inputReader(UTF_8).readLine();
            if (line == null) {
                throw new IOException("exited with status " + process.waitFor());
            }
            return JsonParser.object().from(line);
        });
        Thread.ofPlatform().daemon().name("ottla-start").start(addresses);
        String reason;
        try {
            return addresses.get(timeout.toMillis(), MILLISECONDS);
        } catch (ExecutionException error) {
            reason = error.getCause().getMessage();
        } catch (TimeoutException _) {
            reason = "not ready within " + timeout.toMillis() + " ms";
        } catch (InterruptedException _) {
            Thread.currentThread().interrupt();
            reason = "interrupted";
        }
        end();
        throw new OttlaException("ottla dev failed to start: " + reason + "\n" + logs());
    }

    String logs() {
        return log.toString();
    }

    synchronized void stop() {
        if (stopped) {
            return;
        }
        stopped = true;
        end();
        if (!process.isAlive() && process.exitValue() != 0) {
            throw new OttlaException("ottla dev exited with status " + process.exitValue() + "\n" + logs());
        }
    }

    private void end() {
        try {
            process.getOutputStream().close();
            if (!process.waitFor(STOP_TIMEOUT)) {
                process.destroyForcibly().waitFor();
            }
            logReader.join(LOG_TIMEOUT);
        } catch (IOException error) {
            throw new OttlaException("cannot stop ottla dev: " + error.getMessage(), error);
        } catch (InterruptedException _) {
            // The server's input is closed, so it ends without being waited for.
            Thread.currentThread().interrupt();
        }
    }

    /** Runs until the server ends, since a full pipe would block it. */
    private void readLog() {
        char[] buffer = new char[8192];
        try (Reader reader = process.errorReader(UTF_8)) {
            for (int count = reader.read(buffer); count >= 0; count = reader.read(buffer)) {
                log.append(buffer, 0, count);
                log.delete(0, Math.max(0, log.length() - LOG_TAIL_CHARS));
            }
        } catch (IOException error) {
            log.append("cannot read the rest of the log: ").append(error.getMessage());
        }
    }
}
