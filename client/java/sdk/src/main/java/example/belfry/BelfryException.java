package example.belfry;

import com.google.protobuf.Any;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.rpc.BadRequest;
import com.google.rpc.ErrorInfo;
import com.google.rpc.RetryInfo;
import io.grpc.Metadata;
import io.grpc.Status;
import java.time.Duration;
import java.util.Objects;

/** A refusal of the cluster, or the failure to reach it. */
public class BelfryException extends RuntimeException {
  /**
   * The {@link #reason} of a service that has ended with runs that the cluster has not heard of.
   */
  public static final String UNREPORTED = "UNREPORTED";

  private static final long serialVersionUID = 1L;
  private static final Metadata.Key<byte[]> DETAILS =
      Metadata.Key.of("grpc-status-details-bin", Metadata.BINARY_BYTE_MARSHALLER);

  /** The code of the status. */
  private final Status.Code code;

  /** The cause for programs. */
  private final String reason;

  /** The wait that the node asks for. */
  private final Duration retryAfter;

  /** True if the answer to a change was lost. */
  private final boolean mayBeDone;

  /** Makes an exception without a reason. */
  public BelfryException(Status.Code code, String message) {
    this(code, "", message);
  }

  /** Makes an exception with a reason for programs. */
  public BelfryException(Status.Code code, String reason, String message) {
    this(code, reason, message, Duration.ZERO, false, null);
  }

  private BelfryException(
      Status.Code code,
      String reason,
      String message,
      Duration retryAfter,
      boolean mayBeDone,
      Throwable cause) {
    super(message, cause);
    this.code = code;
    this.reason = reason;
    this.retryAfter = retryAfter;
    this.mayBeDone = mayBeDone;
  }

  /** Reads the failure of a generated stub. One without a status has the code UNKNOWN. */
  public static BelfryException from(Throwable failure) {
    if (failure instanceof BelfryException own) {
      return own;
    }
    Status status = Status.fromThrowable(failure);
    if (status.getCause() instanceof BelfryException own) {
      return own;
    }
    Metadata trailers = Status.trailersFromThrowable(failure);
    String text = Objects.requireNonNullElse(status.getDescription(), status.getCode().name());
    StringBuilder message = new StringBuilder(text);
    String reason = "";
    Duration retryAfter = Duration.ZERO;
    byte[] details = trailers == null ? null : trailers.get(DETAILS);
    try {
      for (Any detail :
          com.google.rpc.Status.parseFrom(details == null ? new byte[0] : details)
              .getDetailsList()) {
        if (detail.is(ErrorInfo.class)) {
          reason = detail.unpack(ErrorInfo.class).getReason();
        } else if (detail.is(RetryInfo.class)) {
          com.google.protobuf.Duration delay = detail.unpack(RetryInfo.class).getRetryDelay();
          retryAfter = Duration.ofSeconds(delay.getSeconds(), delay.getNanos());
        } else if (detail.is(BadRequest.class)) {
          for (BadRequest.FieldViolation field :
              detail.unpack(BadRequest.class).getFieldViolationsList()) {
            if (!text.contains(field.getDescription())) {
              message
                  .append("; ")
                  .append(field.getField())
                  .append(": ")
                  .append(field.getDescription());
            }
          }
        }
      }
    } catch (InvalidProtocolBufferException e) {
      message.append(" (its details cannot be read)");
    }
    return new BelfryException(
        status.getCode(), reason, message.toString(), retryAfter, false, failure);
  }

  /** Returns the gRPC code. */
  public Status.Code code() {
    return code;
  }

  /** Returns the cause for programs, such as SCHEDULE_NOT_FOUND. It is empty if there is none. */
  public String reason() {
    return reason;
  }

  /** Returns the wait that the node asks for, or zero. */
  public Duration retryAfter() {
    return retryAfter;
  }

  /** Returns true if the answer to a change was lost. Otherwise nothing was changed. */
  public boolean mayBeDone() {
    return mayBeDone;
  }

  /** Returns this failure as that of a change whose answer was lost. */
  public BelfryException asMayBeDone() {
    return new BelfryException(
        code,
        reason,
        "the change may have been made: " + getMessage(),
        retryAfter,
        true,
        getCause());
  }
}
