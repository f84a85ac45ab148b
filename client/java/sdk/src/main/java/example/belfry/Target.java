package example.belfry;

import belfry.v1.HandlerTarget;
import com.google.protobuf.ByteString;

/** The work of a schedule: the name of a handler, and a payload. It is immutable. */
public final class Target {
  private final HandlerTarget message;

  private Target(HandlerTarget message) {
    this.message = message;
  }

  /** Returns the target of a handler without a payload. */
  public static Target of(String handler) {
    return of(handler, new byte[0]);
  }

  /** Returns the target of a handler with a copy of the payload. */
  public static Target of(String handler, byte[] payload) {
    return new Target(
        HandlerTarget.newBuilder()
            .setHandler(handler)
            .setPayload(ByteString.copyFrom(payload))
            .build());
  }

  /** Returns the name of the handler. */
  public String handler() {
    return message.getHandler();
  }

  /** Returns a copy of the payload. */
  public byte[] payload() {
    return message.getPayload().toByteArray();
  }

  HandlerTarget message() {
    return message;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof Target target && message.equals(target.message);
  }

  @Override
  public int hashCode() {
    return message.hashCode();
  }

  @Override
  public String toString() {
    return handler() + " with " + message.getPayload().size() + " bytes";
  }
}
