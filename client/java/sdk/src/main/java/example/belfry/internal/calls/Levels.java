package example.belfry.internal.calls;

import belfry.v1.ClusterServiceGrpc;
import belfry.v1.FieldRule;
import belfry.v1.GetClusterStatusRequest;
import belfry.v1.ListMembersRequest;
import belfry.v1.ListMembersResponse;
import belfry.v1.Member;
import belfry.v1.Options;
import com.google.protobuf.Descriptors.EnumValueDescriptor;
import com.google.protobuf.Message;
import example.belfry.BelfryException;
import io.grpc.CallOptions;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.List;

/**
 * Refuses the fields of a request that older nodes would drop, by the marks of the contract. Such a
 * node carries out the rest, so it would read an expression without its dialect. A new leader
 * refuses them by itself, but the leader may be an old node.
 */
final class Levels {
  // The first released contract has this level.
  private static final int OLDEST = 5;

  /** A field that is set, and the feature level that a node needs to act on it. */
  record Part(String name, int level) {}

  private final Caller caller;
  private volatile int shown = OLDEST;

  Levels(Caller caller) {
    this.caller = caller;
  }

  void check(Message request, CallOptions options) {
    Part needed = newestPart(request);
    if (needed.level() <= shown) {
      return;
    }
    int seen =
        caller
            .call(
                ClusterServiceGrpc.getGetClusterStatusMethod(),
                GetClusterStatusRequest.getDefaultInstance(),
                options,
                new Metadata())
            .message()
            .getFeatureLevel();
    if (seen >= needed.level()) {
      shown = seen;
      return;
    }
    // That node may lag. The leader answers this call.
    ListMembersResponse members =
        caller
            .call(
                ClusterServiceGrpc.getListMembersMethod(),
                ListMembersRequest.getDefaultInstance(),
                options,
                new Metadata())
            .message();
    int level = members.getFeatureLevel();
    if (level < OLDEST) {
      // The cluster is forming, and will have the level of its members.
      level =
          members.getMembersList().stream()
              .filter(Member::hasFeatureLevel)
              .mapToInt(Member::getFeatureLevel)
              .reduce(needed.level(), Math::min);
    }
    if (level < needed.level()) {
      throw new BelfryException(
          Status.Code.FAILED_PRECONDITION,
          "FEATURE_LEVEL",
          needed.name()
              + " needs feature level "
              + needed.level()
              + ", and the cluster has "
              + level
              + ": upgrade all nodes");
    }
  }

  /** Returns the part of a message that needs the highest level. */
  static Part newestPart(Message message) {
    Part newest = new Part("", 0);
    for (var field : message.getAllFields().entrySet()) {
      FieldRule rule = field.getKey().getOptions().getExtension(Options.field);
      if (rule.getOutputOnly() || rule.getIgnorable()) {
        continue;
      }
      List<?> values = field.getValue() instanceof List<?> list ? list : List.of(field.getValue());
      for (Object value : values) {
        Part found = new Part(field.getKey().getName(), rule.getLevel());
        if (value instanceof Message inner) {
          found = newer(found, newestPart(inner));
        } else if (value instanceof EnumValueDescriptor choice
            && choice.getOptions().hasExtension(Options.level)) {
          found = new Part(found.name(), choice.getOptions().getExtension(Options.level));
        }
        newest = newer(newest, found);
      }
    }
    return newest;
  }

  private static Part newer(Part first, Part second) {
    return second.level() > first.level() ? second : first;
  }
}
