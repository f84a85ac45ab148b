package example.belfry;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import belfry.v1.BatchDeleteSchedulesRequest;
import belfry.v1.BatchSchedulesResponse;
import belfry.v1.ScheduleServiceGrpc;
import belfry.v1.TriggerScheduleRequest;
import com.google.protobuf.Any;
import com.google.rpc.ErrorInfo;
import example.belfry.rig.Nodes;
import example.belfry.rig.Programs;
import example.belfry.rig.Runs;
import io.grpc.Server;
import io.grpc.Status;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.protobuf.StatusProto;
import io.grpc.stub.StreamObserver;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.time.Duration;
import java.util.List;
import java.util.Queue;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.assertj.core.api.ThrowableAssert.ThrowingCallable;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The tries of a call, with a stand-in for the faults that a real node cannot be made to show. */
class RetriesTest {
  private final Exception lost = Status.UNAVAILABLE.asException();
  private final Exception silence = new Exception();
  private final Exception noLeader =
      StatusProto.toStatusException(
          com.google.rpc.Status.newBuilder()
              .setCode(Status.Code.UNAVAILABLE.value())
              .addDetails(Any.pack(ErrorInfo.newBuilder().setReason("NO_LEADER").build()))
              .build());

  private final Queue<Exception> faults = new ConcurrentLinkedQueue<>();
  private final BlockingQueue<String> requestIds = new LinkedBlockingQueue<>();
  private Server server;
  private BelfryClient client;

  @BeforeEach
  void start() throws Exception {
    server =
        NettyServerBuilder.forAddress(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0))
            .addService(new Schedules())
            .build()
            .start();
    client =
        BelfryClient.builder()
            .endpoints("localhost:" + server.getPort())
            .callTimeout(Programs.PATIENCE)
            .build();
  }

  @AfterEach
  void end() {
    client.close();
    server.shutdownNow();
  }

  @Test
  void allTriesOfAChangeHaveOneRequestId() {
    faults.addAll(List.of(lost, noLeader));
    client.trigger("pay");
    assertThat(requestIds).hasSize(3).doesNotContain("");
    assertThat(Set.copyOf(requestIds)).hasSize(1);

    client.trigger("pay");
    assertThat(Set.copyOf(requestIds)).hasSize(2);
  }

  @Test
  void aBatchWithAnUnknownPartIsSentAgainWithItsIds() {
    faults.add(lost);
    BatchDeleteSchedulesRequest.Builder batch = BatchDeleteSchedulesRequest.newBuilder();
    batch.addRequestsBuilder().setRequestId("own");
    batch.addRequestsBuilder();
    ScheduleServiceGrpc.newBlockingStub(client.channel()).batchDeleteSchedules(batch.build());

    List<String> ids = List.copyOf(requestIds);
    assertThat(ids).containsExactly("own", ids.get(1), "own", ids.get(1)).doesNotContain("");
  }

  @Test
  void onlyALostAnswerLeavesTheOutcomeOpen() {
    assertThat(failureAfter(noLeader, Status.PERMISSION_DENIED.asException()).mayBeDone())
        .isFalse();
    assertThat(failureAfter(lost, Status.PERMISSION_DENIED.asException()).mayBeDone()).isTrue();
    // The node knows the request by its id, so this refusal holds for the lost try, too.
    assertThat(failureAfter(lost, Status.NOT_FOUND.asException()).mayBeDone()).isFalse();
  }

  @Test
  void theDeadlineOfAStubEndsASilentCall() {
    client.trigger("connect");
    faults.add(silence);
    var stub =
        ScheduleServiceGrpc.newBlockingStub(client.channel()).withDeadlineAfter(2000, MILLISECONDS);

    BelfryException failure =
        failureOf(() -> stub.triggerSchedule(TriggerScheduleRequest.getDefaultInstance()));
    assertThat(failure.code()).isEqualTo(Status.Code.DEADLINE_EXCEEDED);
    assertThat(failure.mayBeDone()).isTrue();
  }

  @Test
  void anInterruptEndsACallAndStays() throws Exception {
    faults.add(silence);
    CompletableFuture<List<Object>> seen = new CompletableFuture<>();
    Thread caller =
        new Thread(() -> {
          BelfryException failure = failureOf(() -> client.trigger("pay"));
          seen.complete(List.of(failure.code(), failure.mayBeDone(), Thread.interrupted()));
        });
    caller.start();
    Runs.next(requestIds);
    caller.interrupt();

    assertThat(Runs.valueOf(seen)).containsExactly(Status.Code.CANCELLED, true, true);
  }

  @Test
  void closeEndsACallThatIsUnderWay() throws Exception {
    faults.add(silence);
    var answer =
        ScheduleServiceGrpc.newFutureStub(client.channel())
            .triggerSchedule(TriggerScheduleRequest.getDefaultInstance());
    Runs.next(requestIds);
    client.close();

    assertThat(failureOf(() -> Runs.valueOf(answer))).hasMessageContaining("the client is closed");
    assertThat(failureOf(() -> client.trigger("pay"))).hasMessage("the client is closed");
  }

  @Test
  void aClusterThatIsDownHasChangedNothing() throws Exception {
    String nowhere = Nodes.reserveAddress();
    try (BelfryClient lonely =
        BelfryClient.builder().endpoints(nowhere).callTimeout(Duration.ofSeconds(3)).build()) {
      BelfryException failure = failureOf(() -> lonely.trigger("pay"));
      assertThat(failure).hasMessageStartingWith("cannot connect to " + nowhere);
      assertThat(failure.mayBeDone()).isFalse();
    }
  }

  private BelfryException failureAfter(Exception... tries) {
    faults.addAll(List.of(tries));
    BelfryException failure = failureOf(() -> client.trigger("pay"));
    assertThat(faults).isEmpty();
    return failure;
  }

  private static BelfryException failureOf(ThrowingCallable call) {
    return BelfryException.from(assertThatThrownBy(call).actual());
  }

  private static <T> void answer(StreamObserver<T> caller, T message) {
    caller.onNext(message);
    caller.onCompleted();
  }

  private final class Schedules extends ScheduleServiceGrpc.ScheduleServiceImplBase {
    @Override
    public void triggerSchedule(
        TriggerScheduleRequest request, StreamObserver<belfry.v1.Run> caller) {
      Exception fault = faults.poll();
      requestIds.add(request.getRequestId());
      if (fault == null) {
        answer(caller, belfry.v1.Run.getDefaultInstance());
      } else if (!fault.equals(silence)) {
        caller.onError(fault);
      }
    }

    @Override
    public void batchDeleteSchedules(
        BatchDeleteSchedulesRequest batch, StreamObserver<BatchSchedulesResponse> caller) {
      batch.getRequestsList().forEach(request -> requestIds.add(request.getRequestId()));
      BatchSchedulesResponse.Builder response = BatchSchedulesResponse.newBuilder();
      if (faults.poll() != null) {
        response.addResultsBuilder().getErrorBuilder().setCode(Status.Code.UNAVAILABLE.value());
      }
      answer(caller, response.build());
    }
  }
}
