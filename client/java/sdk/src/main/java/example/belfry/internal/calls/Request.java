package example.belfry.internal.calls;

import belfry.v1.Options;
import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.Message;
import example.belfry.BelfryException;
import io.grpc.MethodDescriptor;
import io.grpc.Status;
import io.grpc.protobuf.ProtoMethodDescriptorSupplier;
import java.util.UUID;

/**
 * A request that is ready for all its tries. The options of the contract decide its kind.
 *
 * @param message the request, with its request ids
 * @param isChange true if the call changes something
 * @param isRepeatable true if a second try after a lost answer does no harm
 */
record Request(Message message, boolean isChange, boolean isRepeatable) {
  static Request of(MethodDescriptor<?, ?> method, Object given) {
    if (!(method.getSchemaDescriptor() instanceof ProtoMethodDescriptorSupplier schema)
        || !(given instanceof Message message)
        || !method.getType().clientSendsOneMessage()) {
      throw new BelfryException(
          Status.Code.UNIMPLEMENTED, "a client cannot call " + method.getFullMethodName());
    }
    if (!schema.getMethodDescriptor().getOptions().getExtension(Options.method).getChange()) {
      return new Request(message, false, true);
    }
    Message.Builder copy = message.toBuilder();
    boolean hasIds = identify(copy);
    return new Request(copy.build(), true, hasIds);
  }

  /** Returns the message as the type that {@link #of} was given. */
  @SuppressWarnings("unchecked")
  <Q> Q messageFor(MethodDescriptor<Q, ?> unused) {
    return (Q) message;
  }

  /**
   * Fills the empty id of a request, or those of a batch. Returns false if it has no such field.
   */
  private static boolean identify(Message.Builder request) {
    FieldDescriptor id = request.getDescriptorForType().findFieldByName("request_id");
    if (id != null) {
      if (request.getField(id).equals("")) {
        request.setField(id, UUID.randomUUID().toString());
      }
      return true;
    }
    FieldDescriptor batch = request.getDescriptorForType().findFieldByName("requests");
    if (batch == null
        || !batch.isRepeated()
        || batch.getJavaType() != FieldDescriptor.JavaType.MESSAGE) {
      return false;
    }
    for (int i = 0; i < request.getRepeatedFieldCount(batch); i++) {
      if (!identify(request.getRepeatedFieldBuilder(batch, i))) {
        return false;
      }
    }
    return true;
  }
}
