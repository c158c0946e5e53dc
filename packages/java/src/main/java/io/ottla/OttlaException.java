package io.ottla;

/** The server failed to start or stop, or a control request failed. */
public final class OttlaException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    public OttlaException(String message) {
        super(message);
    }

    public OttlaException(String message, Throwable cause) {
        super(message, cause);
    }
}
