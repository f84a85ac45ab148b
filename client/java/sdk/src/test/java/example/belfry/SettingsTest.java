package example.belfry;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import example.belfry.internal.Release;
import example.belfry.rig.Programs;
import example.belfry.testing.Trial;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The builders, without a cluster. */
class SettingsTest {
  private static final String TOKEN = "belfry_" + "a".repeat(26) + "_" + "b".repeat(26);
  private static final Handler NOTHING = run -> {};

  @Test
  void theSdkBelongsToThisRelease() throws Exception {
    assertThat(Files.readString(Programs.ROOT.resolve("Cargo.toml")))
        .contains("\nversion = \"" + Release.VERSION + "\"");
    assertThat(Files.readString(Path.of("../pom.xml")))
        .contains("\n  <version>" + Release.VERSION + "</version>");
    assertThat(Files.readString(Programs.ROOT.resolve("proto/src/lib.rs")))
        .contains("pub const LEVEL: u32 = " + Release.FEATURE_LEVEL + ";");
  }

  @Test
  void aGivenSettingGoesBeforeItsVariable() {
    Map<String, String> variables =
        Map.of(
            "BELFRY_NAMESPACE",
            "shop",
            "BELFRY_ENDPOINT",
            "a:1, b:2,",
            "BELFRY_TOKEN_FILE",
            "missing");
    BelfryClient.Builder builder = BelfryClient.builder().environment(variables);
    assertThatIllegalArgumentException()
        .isThrownBy(builder::build)
        .withMessageStartingWith("cannot read the token file");

    try (BelfryClient client = builder.token(TOKEN).build()) {
      assertThat(List.of(client.namespace(), client.channel().authority()))
          .containsExactly("shop", "a:1");
    }
    try (BelfryClient client = builder.namespace("own").endpoints("[::1]:3").build()) {
      assertThat(List.of(client.namespace(), client.channel().authority()))
          .containsExactly("own", "[::1]:3");
    }
  }

  @ParameterizedTest
  @CsvSource({
    "node, '', write host:port",
    "node:70000, '', write host:port",
    "user@node:7400, '', write host:port",
    "' , ', '', the list of endpoints is empty",
    "https://node:7400, '', https needs a token",
    "http://node:7400, belfry_x, never sent to another host unencrypted",
    "http://127.0.0.1.example:7400, belfry_x, never sent to another host unencrypted",
    "node:7400, belfry_x, the token is not valid",
    "node:7400, aa.bb.cc, needs the fingerprint of the cluster key",
  })
  void aMalformedConnectionIsRefused(String endpoint, String token, String message) {
    assertThatIllegalArgumentException()
        .isThrownBy(() -> BelfryClient.builder().endpoints(endpoint).token(token).build())
        .withMessageContaining(message);
  }

  @Test
  void aTokenInThePlaceOfItsFileIsNotPrinted() {
    assertThatIllegalArgumentException()
        .isThrownBy(() -> BelfryClient.builder().tokenFile(Path.of(TOKEN)).build())
        .withMessageNotContaining(TOKEN)
        .withNoCause();
  }

  @Test
  void aNameCannotLeaveItsNamespace() {
    try (BelfryClient client = BelfryClient.builder().build()) {
      assertThatIllegalArgumentException()
          .isThrownBy(() -> client.forget("../../other/schedules/pay"));
      assertThatIllegalArgumentException()
          .isThrownBy(() -> client.remind("", Instant.EPOCH, Target.of("pay")));
    }
  }

  @Test
  void mistakesOfAServiceShowWhenItIsBuilt() {
    ScheduleSpec daily = ScheduleSpec.cron("@daily");
    assertThatIllegalArgumentException()
        .isThrownBy(() -> BelfryService.builder("shop").build())
        .withMessageContaining("no handler");
    assertThatIllegalArgumentException()
        .isThrownBy(() -> BelfryService.builder().schedule("pay", daily, NOTHING).build())
        .withMessageContaining("need an owner");
    assertThatIllegalArgumentException()
        .isThrownBy(() ->
            BelfryService.builder("shop").handler("pay", NOTHING).schedule("pay", daily, NOTHING))
        .withMessageContaining("added twice");
    assertThatIllegalArgumentException()
        .isThrownBy(
            () -> BelfryService.builder("shop").schedule("pay", daily.again(), NOTHING).build())
        .withMessageContaining("only for reminders");
  }

  @Test
  void theOrderOfSchedulesDoesNotChangeTheDeclaration() {
    ScheduleSpec daily = ScheduleSpec.cron("@daily");
    BelfryService first =
        BelfryService.builder("shop")
            .schedule("a", daily, NOTHING)
            .schedule("b", daily, NOTHING)
            .removed("x", "y")
            .build();
    BelfryService second =
        BelfryService.builder("shop")
            .removed("y", "x")
            .schedule("b", daily, NOTHING)
            .schedule("a", daily, NOTHING)
            .build();
    assertThat(first.declaration().toByteString()).isEqualTo(second.declaration().toByteString());
  }

  @Test
  void aServiceThatNeverStartedCanBeClosed() {
    BelfryService service = BelfryService.builder().handler("pay", NOTHING).build();
    service.close();
    assertThat(service.terminated()).isCompleted();
    assertThat(service.connected()).isCompletedExceptionally();
  }

  @Test
  void theFirstMiddlewareIsTheOutermost() {
    List<String> order = new ArrayList<>();
    BelfryService.Builder builder =
        BelfryService.builder().handler("pay", run -> order.add("handler"));
    for (String name : List.of("first", "second")) {
      builder.middleware(next ->
          run -> {
            order.add(name);
            next.handle(run);
          });
    }
    Trial.of(builder.build().handler("pay").orElseThrow()).run();
    assertThat(order).containsExactly("first", "second", "handler");
  }

  @ParameterizedTest
  @CsvSource({
    "Europe/Berlin, Europe/Berlin",
    "Z, UTC",
    "Etc/UTC, UTC",
    "GMT+2, Etc/GMT-2",
    "-05:00, Etc/GMT+5"
  })
  void zonesGetTheirIanaNames(String id, String name) {
    assertThat(Zones.nameOf(ZoneId.of(id))).isEqualTo(name);
  }
}
