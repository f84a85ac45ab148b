package example.belfry.spring;

import example.belfry.ConnectionBuilder;
import java.nio.file.Path;
import java.util.List;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.util.StringUtils;

/**
 * The properties {@code belfry.*}. Their names match the variables that all of Belfry reads.
 *
 * @param enabled Whether this process declares schedules and takes runs. The client works either
 *     way.
 * @param enabledInTests Whether a context that a test framework starts may reach a cluster.
 * @param endpoint Nodes of the cluster, each as host:port. The default is this machine.
 * @param token Token for a cluster with a key.
 * @param tokenFile File with the token, which may be replaced at any time.
 * @param ca Cluster key for a JSON Web Token: its fingerprints, or a certificate file.
 * @param namespace Namespace of the schedules. The default is "default".
 * @param pool Pool of the executor and of its schedules. The default is "default".
 * @param slots Most runs that this process has at once. The default is 100.
 * @param removed Names of schedules that are gone on purpose. The cluster asks for them if a
 *     removal looks like a mistake.
 * @param logAsOutput Whether the Logback messages of a run are also stored in the cluster, as its
 *     output.
 */
@ConfigurationProperties("belfry")
public record BelfryProperties(
    @DefaultValue("true") boolean enabled,
    @DefaultValue("false") boolean enabledInTests,
    @DefaultValue List<String> endpoint,
    String token,
    String tokenFile,
    String ca,
    String namespace,
    String pool,
    Integer slots,
    @DefaultValue List<String> removed,
    @DefaultValue("true") boolean logAsOutput) {

  /** Leaves out the token. */
  @Override
  public String toString() {
    return "BelfryProperties[endpoint=" + endpoint + ", namespace=" + namespace + "]";
  }

  void connect(ConnectionBuilder<?> builder) {
    if (!endpoint.isEmpty()) {
      builder.endpoints(endpoint);
    }
    if (StringUtils.hasText(token)) {
      builder.token(token);
    }
    if (StringUtils.hasText(tokenFile)) {
      builder.tokenFile(Path.of(tokenFile));
    }
    if (StringUtils.hasText(ca)) {
      builder.ca(ca);
    }
    if (StringUtils.hasText(namespace)) {
      builder.namespace(namespace);
    }
  }
}
