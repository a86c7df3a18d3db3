package io.github.gregorbroker;

/** The cluster has refused a request, or its process has failed. */
public final class GregorException extends RuntimeException {
    private static final long serialVersionUID = 1;

    GregorException(String message) {
        super(message);
    }

    GregorException(String message, Throwable cause) {
        super(message, cause);
    }
}
