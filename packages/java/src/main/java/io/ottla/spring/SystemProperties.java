package io.ottla.spring;

import java.util.ArrayList;
import java.util.List;

/** The system properties that name running clusters. Cached application contexts close in any order. */
final class SystemProperties {
    /** Oldest first. */
    private static final List<Change> CHANGES = new ArrayList<>();

    private SystemProperties() {
    }

    static synchronized void set(Object owner, String name, String value) {
        CHANGES.add(new Change(owner, name, System.setProperty(name, value), value));
    }

    /** Leaves each property as if the owner had never set it. */
    static synchronized void restore(Object owner) {
        for (int index = CHANGES.size() - 1; index >= 0; index--) {
            if (CHANGES.get(index).owner() == owner) {
                undo(index);
            }
        }
    }

    private static void undo(int index) {
        Change change = CHANGES.remove(index);
        for (int later = index; later < CHANGES.size(); later++) {
            Change next = CHANGES.get(later);
            if (next.name().equals(change.name()) && change.after().equals(next.before())) {
                CHANGES.set(later, new Change(next.owner(), next.name(), change.before(), next.after()));
                return;
            }
        }
        // A value that the test itself has set in the meantime stays.
        if (change.before() == null) {
            System.getProperties().remove(change.name(), change.after());
        } else {
            System.getProperties().replace(change.name(), change.after(), change.before());
        }
    }

    private record Change(Object owner, String name, String before, String after) {
    }
}
