package example.belfry;

import static java.util.Objects.requireNonNull;
import static java.util.Objects.requireNonNullElseGet;

import example.belfry.internal.nodes.Cluster;
import java.nio.file.Path;
import java.time.ZoneId;
import java.util.List;
import java.util.Map;

/**
 * The settings that a service and a client share. One that is not set, or empty, comes from its
 * environment variable, and else has its default.
 *
 * @param <B> the type of the builder
 */
public abstract class ConnectionBuilder<B extends ConnectionBuilder<B>> {
  private List<String> endpoints = List.of();
  private String token = "";
  private String tokenFile = "";
  private String ca = "";
  private String namespace = "";
  private ZoneId zone;
  private Map<String, String> environment = System.getenv();

  ConnectionBuilder() {}

  /** Names the nodes, as host:port. The default is BELFRY_ENDPOINT, or else this machine. */
  public B endpoints(String... endpoints) {
    return endpoints(List.of(endpoints));
  }

  /** Names the nodes, as host:port. The default is BELFRY_ENDPOINT, or else this machine. */
  public B endpoints(List<String> endpoints) {
    this.endpoints = List.copyOf(endpoints);
    return self();
  }

  /** Gives the token for a cluster with a key. The default is BELFRY_TOKEN. */
  public B token(String token) {
    this.token = requireNonNull(token, "token");
    return self();
  }

  /**
   * Names a file with the token, which may be replaced at any time. It goes before {@link #token}.
   * The default is BELFRY_TOKEN_FILE.
   */
  public B tokenFile(Path file) {
    this.tokenFile = file.toString();
    return self();
  }

  /**
   * Names the cluster key for a JSON Web Token: its fingerprints, or a file that {@code belfry key
   * ca} made. The default is BELFRY_CA.
   */
  public B ca(String ca) {
    this.ca = requireNonNull(ca, "ca");
    return self();
  }

  /**
   * Sets the namespace of schedules. A service takes only its runs. The default is
   * BELFRY_NAMESPACE, or else "default".
   */
  public B namespace(String namespace) {
    this.namespace = requireNonNull(namespace, "namespace");
    return self();
  }

  /** Sets the time zone of schedules. The default is that of the JVM. */
  public B zone(ZoneId zone) {
    this.zone = requireNonNull(zone, "zone");
    return self();
  }

  /** Replaces the variables of the process, which a test cannot change. */
  B environment(Map<String, String> environment) {
    this.environment = environment;
    return self();
  }

  abstract B self();

  Cluster cluster() {
    boolean isGiven = !token.isEmpty() || !tokenFile.isEmpty();
    String ownToken = isGiven ? token : setting("", "BELFRY_TOKEN", "");
    String ownFile = isGiven ? tokenFile : setting("", "BELFRY_TOKEN_FILE", "");
    if (ownToken.isEmpty() && ownFile.isEmpty() && !setting("", "BELFRY_KEY_FILE", "").isEmpty()) {
      throw new IllegalArgumentException(
          "BELFRY_KEY_FILE is not supported: make a token with `belfry account token`");
    }
    String nodes = setting(String.join(",", endpoints), "BELFRY_ENDPOINT", "127.0.0.1:7400");
    return new Cluster(nodes, ownToken, ownFile, setting(ca, "BELFRY_CA", ""));
  }

  String ownNamespace() {
    return setting(namespace, "BELFRY_NAMESPACE", "default");
  }

  ZoneId ownZone() {
    return requireNonNullElseGet(zone, ZoneId::systemDefault);
  }

  private String setting(String given, String variable, String otherwise) {
    String value = given.isEmpty() ? environment.getOrDefault(variable, "") : given;
    return value.isEmpty() ? otherwise : value;
  }
}
