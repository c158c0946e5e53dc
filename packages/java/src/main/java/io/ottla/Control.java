package io.ottla;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.grack.nanojson.JsonObject;
import com.grack.nanojson.JsonParser;
import com.grack.nanojson.JsonParserException;
import com.grack.nanojson.JsonWriter;
import java.io.IOException;
import java.io.InputStream;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.util.Map;

/**
 * The client of the control API. An HttpClient would initialize the JVM's default SSLContext, which then ignores a
 * trust store that the test sets later.
 */
record Control(String url) {
    private static final int TIMEOUT_MS = 120_000;

    JsonObject get(String path) {
        return request("GET", path, new byte[0]);
    }

    JsonObject post(String path, Map<String, ?> fields) {
        return request("POST", path, JsonWriter.string(fields).getBytes(UTF_8));
    }

    void delete(String path) {
        request("DELETE", path, new byte[0]);
    }

    private JsonObject request(String method, String path, byte[] body) {
        try {
            var connection = (HttpURLConnection) URI.create(url + path).toURL().openConnection(Proxy.NO_PROXY);
            connection.setRequestMethod(method);
            connection.setConnectTimeout(TIMEOUT_MS);
            connection.setReadTimeout(TIMEOUT_MS);
            connection.setRequestProperty("Connection", "close");
            if (body.length > 0) {
                connection.setRequestProperty("Content-Type", "application/json");
                // In any other mode, a POST is silently repeated after a connection error.
                connection.setFixedLengthStreamingMode(body.length);
                connection.setDoOutput(true);
                connection.getOutputStream().write(body);
            }
            return response(connection);
        } catch (IOException | JsonParserException error) {
            throw new OttlaException(method + " " + path + ": " + error.getMessage(), error);
        }
    }

    private static JsonObject response(HttpURLConnection connection) throws IOException, JsonParserException {
        int status = connection.getResponseCode();
        boolean failed = status >= HttpURLConnection.HTTP_MULT_CHOICE;
        try (InputStream stream = failed ? connection.getErrorStream() : connection.getInputStream()) {
            String text = stream == null ? "" : new String(stream.readAllBytes(), UTF_8);
            Object value = text.isEmpty() ? null : JsonParser.any().from(text);
            // DELETE /faults responds with an array, which no caller needs.
            JsonObject body = value instanceof JsonObject object ? object : new JsonObject();
            if (failed) {
                throw new IOException(body.getString("message", "status " + status));
            }
            return body;
        }
    }
}
