package example.belfry.internal.link;

import belfry.v1.Hello;
import example.belfry.Handler;
import example.belfry.internal.nodes.Cluster;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.Executor;

/**
 * The description of an executor.
 *
 * @param cluster the nodes to dial
 * @param hello the fields that are equal on all streams
 * @param handlers the handlers by name
 * @param executor the runner of handlers
 * @param classLoader the context class loader of handlers
 * @param grace the time that runs have after the start of a drain
 */
public record Settings(
    Cluster cluster,
    Hello hello,
    Map<String, Handler> handlers,
    Executor executor,
    ClassLoader classLoader,
    Duration grace) {}
