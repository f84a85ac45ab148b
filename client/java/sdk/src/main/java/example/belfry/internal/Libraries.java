package example.belfry.internal;

import example.belfry.BelfryException;
import io.grpc.Status;
import java.net.URL;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Names the libraries behind a LinkageError. The application's build chooses their versions. */
public final class Libraries {
  /** The reason of a failure that no further try can mend. */
  public static final String MISFIT = "LIBRARY_VERSION";

  // The last jar of a URL is the innermost one.
  private static final Pattern JAR = Pattern.compile(".*/([^/]+\\.jar)!");

  private Libraries() {}

  /** Returns the failure for an error in gRPC or protobuf. */
  public static BelfryException misfit(LinkageError error) {
    var jars =
        Stream.of(
                "io.grpc.Status",
                "io.grpc.internal.GrpcUtil",
                "io.grpc.netty.shaded.io.grpc.netty.NettyChannelBuilder",
                "com.google.protobuf.Message")
            .map(Libraries::jarOf)
            .distinct()
            .toList();
    var failure =
        new BelfryException(
            Status.Code.FAILED_PRECONDITION,
            MISFIT,
            "gRPC or protobuf does not fit Belfry "
                + jars
                + ": use belfry-spring-boot-starter-shaded, or import grpc-bom and use protobuf 3.25 or newer: "
                + error);
    failure.addSuppressed(error);
    return failure;
  }

  /** Returns the file name of the jar with a class, without loading that class. */
  public static String jarOf(String className) {
    URL place =
        Libraries.class.getClassLoader().getResource(className.replace('.', '/') + ".class");
    Matcher jar = JAR.matcher(String.valueOf(place));
    return jar.lookingAt() ? jar.group(1) : "the library of " + className;
  }
}
