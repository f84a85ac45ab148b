package example.belfry.internal;

import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentMap;

/**
 * The owners that this process declares. A client is built apart from its service, and finds it
 * here.
 */
public final class Owners {
  // A namespace with several owners has an empty text.
  private static final ConcurrentMap<String, String> BY_NAMESPACE = new ConcurrentHashMap<>();

  private Owners() {}

  /** Records an owner for the life of the process. An empty one does not count. */
  public static void add(String namespace, String owner) {
    if (!owner.isEmpty()) {
      BY_NAMESPACE.merge(namespace, owner, (former, next) -> former.equals(next) ? former : "");
    }
  }

  /** Returns the owner in a namespace, or an empty text if it has none or several. */
  public static String only(String namespace) {
    return BY_NAMESPACE.getOrDefault(namespace, "");
  }
}
