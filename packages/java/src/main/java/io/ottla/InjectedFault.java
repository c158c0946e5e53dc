package io.ottla;

/** A fault that {@link Ottla#addFault} has injected. */
public final class InjectedFault {
    private final Control control;
    private final String path;

    InjectedFault(Control control, long id) {
        this.control = control;
        this.path = "/faults/" + id;
    }

    /** Returns how many requests the fault has affected so far. */
    public int fired() {
        return control.get(path).getInt("fired");
    }

    public void remove() {
        control.delete(path);
    }
}
