package example.belfry.testing;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import example.belfry.Codec;
import example.belfry.Handler;
import example.belfry.NoRetryException;
import example.belfry.NotStartedException;
import example.belfry.ResultUnknownException;
import example.belfry.StopReason;
import example.belfry.TypedHandler;
import example.belfry.UnansweredException;
import example.belfry.testing.Trial.Outcome;
import java.io.IOException;
import java.io.PrintWriter;
import java.net.URLEncoder;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletionException;
import java.util.concurrent.atomic.AtomicReference;
import org.junit.jupiter.api.Test;

class TrialTest {
  @Test
  void marksCountInsideCausesAndSuppressedExceptions() {
    Exception cleanUp = new IOException("the clean-up failed");
    cleanUp.addSuppressed(new ResultUnknownException("no answer"));
    assertThat(outcomeOf(null, cleanUp)).isEqualTo(Outcome.UNKNOWN);
    assertThat(outcomeOf(null, new CompletionException(new NoRetryException("no account"))))
        .isEqualTo(Outcome.FAILED_FOR_GOOD);
    assertThat(outcomeOf(null, new UnansweredException("no answer"))).isEqualTo(Outcome.UNANSWERED);
    assertThat(outcomeOf(null, new NotStartedException("no database")))
        .isEqualTo(Outcome.NOT_STARTED);
    assertThat(outcomeOf(null, new CompletionException(new NotStartedException("no database"))))
        .isEqualTo(Outcome.FAILED);
    assertThat(outcomeOf(null, new NotStartedException(new ResultUnknownException("paid?"))))
        .isEqualTo(Outcome.UNKNOWN);
  }

  @Test
  void aStopDecidesTheResultOfAnOrdinaryFailure() {
    assertThat(outcomeOf(StopReason.CANCELLED, new IOException("closed")))
        .isEqualTo(Outcome.CANCELLED);
    assertThat(outcomeOf(StopReason.CANCELLED, new StackOverflowError())).isEqualTo(Outcome.FAILED);
    assertThat(outcomeOf(StopReason.TIMED_OUT, new UnansweredException("no answer")))
        .isEqualTo(Outcome.TIMED_OUT);
    assertThat(outcomeOf(StopReason.GRACE_OVER, new InterruptedException()))
        .isEqualTo(Outcome.FAILED);
    assertThat(Thread.interrupted()).isFalse();
  }

  @Test
  void aBrokenExceptionStillFailsItsRun() {
    Exception first = new Exception("first");
    first.initCause(new Exception("second", first));
    assertThat(outcomeOf(null, first)).isEqualTo(Outcome.FAILED);

    Exception broken =
        new Exception() {
          @Override
          public String getMessage() {
            throw new IllegalStateException("no message");
          }
        };
    assertThat(Trial.of(throwing(broken)).run().message()).isEqualTo(broken.getClass().getName());
  }

  @Test
  void aFailureHasItsTraceInTheOutput() {
    Trial.Result result = Trial.of(throwing(new IOException("€".repeat(1000)))).run();
    assertThat(result.message()).isEqualTo("java.io.IOException: " + "€".repeat(334));
    assertThat(result.output()).contains("at example.belfry.testing.TrialTest");
  }

  @Test
  void aListenerThatFailsDoesNotHideTheStopFromOthers() {
    List<StopReason> heard = new ArrayList<>();
    AtomicReference<Trial> trial = new AtomicReference<>();
    trial.set(
        Trial.of(run -> {
          run.onStop(reason -> heard.remove(7));
          run.onStop(heard::add);
          trial.get().stop(StopReason.TIMED_OUT);
          run.onStop(heard::add);
        }));
    assertThat(trial.get().run().outcome()).isEqualTo(Outcome.SUCCEEDED);
    assertThat(heard).containsExactly(StopReason.TIMED_OUT, StopReason.TIMED_OUT);
  }

  @Test
  void secretsAreMaskedInAllTheirForms() {
    String secret = "p@ss \"wörd\"/7";
    Trial.Result result =
        Trial.of(
                run -> {
                  run.hide("db", "Bearer " + secret);
                  try (PrintWriter output = run.output()) {
                    secret.chars().forEach(output::write);
                    output.print(
                        "\n"
                            + URLEncoder.encode(secret, UTF_8)
                            + "\np@ss \\\"w\\u00F6rd\\\"\\/7\n");
                  }
                  run.progress("at\n" + secret);
                  throw new NoRetryException("refused: " + secret);
                })
            .run();
    assertThat(result.output())
        .startsWith("[secret db]\n".repeat(3))
        .contains("refused: [secret db]")
        .doesNotContain("p@ss");
    assertThat(result.message()).isEqualTo("refused: [secret db]");
    assertThat(result.progress()).isEqualTo("at [secret db]");
  }

  @Test
  void theOutputKeepsItsEndEvenWithoutLineBreaks() {
    Trial.Result result =
        Trial.of(
                run -> {
                  run.hide("key", "0123456789");
                  "x0123456789".repeat(30_000).chars().forEach(run.output()::write);
                  "𝄞".chars().forEach(run.output()::write);
                })
            .run();
    assertThat(result.output().getBytes(UTF_8)).hasSize(64 << 10);
    assertThat(result.output()).endsWith("x[secret key]𝄞").doesNotContainPattern("[0-9]");
  }

  @Test
  void aTypedHandlerGetsItsPayloadOrFailsForGood() {
    TypedHandler<Integer> count =
        TypedHandler.of(
            "count",
            Codec.of(
                number -> number.toString().getBytes(UTF_8),
                bytes -> Integer.valueOf(new String(bytes, UTF_8))));
    Handler handler =
        count.handler((run, number) -> run.output().print(run.nominalTime().plusSeconds(number)));

    assertThat(
            Trial.of(handler)
                .nominalTime(Instant.EPOCH)
                .payload(count.with(7).payload())
                .run()
                .output())
        .isEqualTo("1970-01-01T00:00:07Z");
    assertThat(Trial.of(handler).payload("seven".getBytes(UTF_8)).run().outcome())
        .isEqualTo(Outcome.FAILED_FOR_GOOD);
  }

  /** Judges a failure. The stop is null if the handler is not told to end. */
  private static Outcome outcomeOf(StopReason stop, Throwable failure) {
    AtomicReference<Trial> trial = new AtomicReference<>();
    trial.set(
        Trial.of(run -> {
          if (stop != null) {
            trial.get().stop(stop);
          }
          throwing(failure).handle(run);
        }));
    return trial.get().run().outcome();
  }

  private static Handler throwing(Throwable failure) {
    return run -> {
      if (failure instanceof Error error) {
        throw error;
      }
      throw (Exception) failure;
    };
  }
}
