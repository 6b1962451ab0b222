import java.util.Objects;

/** The assertion of both tests. */
final class Check {
    static void equal(Object found, Object wanted) {
        if (!Objects.equals(found, wanted)) {
            throw new AssertionError(found + " instead of " + wanted);
        }
    }
}
