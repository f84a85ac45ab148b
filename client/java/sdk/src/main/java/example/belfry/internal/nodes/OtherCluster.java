package example.belfry.internal.nodes;

import example.belfry.BelfryException;
import io.grpc.Status;

/** Says that a node lacks the key which the token names. The node has not seen the token. */
public final class OtherCluster extends BelfryException {
  OtherCluster(Address node) {
    super(
        Status.Code.UNAUTHENTICATED,
        "the node at " + node + " belongs to a different cluster than the token");
  }
}
