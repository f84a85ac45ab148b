import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import com.google.gson.*;
import com.sun.net.httpserver.*;
import java.io.IOException;
import java.security.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.*;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import org.springframework.jdbc.core.JdbcTemplate;

/** Serves /jobs and /jobs/status. `find` returns null to refuse a schedule. Let the workers finish before the process ends. */
record Jobs(String key, JdbcTemplate database, Executor workers, Function<String, Task> find) implements HttpHandler {
    interface Task {
        /** Returns true when the work is done, or false if it stopped because `cancelled` was true. */
        boolean run(JsonObject data, BooleanSupplier cancelled) throws Exception;
    }

    private static final ScheduledExecutorService HEARTBEATS =
        Executors.newSingleThreadScheduledExecutor(Thread.ofPlatform().name("heartbeats").daemon().factory());

    public void handle(HttpExchange exchange) throws IOException {
        try (exchange) {
            byte[] body = exchange.getRequestBody().readNBytes(1 << 20);
            if (!isSigned(exchange.getRequestHeaders(), body)) {
                exchange.sendResponseHeaders(401, -1);
                return;
            }
            var event = JsonParser.parseString(new String(body, UTF_8)).getAsJsonObject();
            var type = event.get("type").getAsString();
            var data = event.getAsJsonObject("data");
            var id = data.get("period_key").getAsString();
            exchange.getResponseHeaders().set("Retry-After", "1");
            if (!type.equals("run.start")) {
                var report = database.queryForObject("SELECT report_run(?, ?)", String.class, id, type);
                exchange.sendResponseHeaders(report == null ? 404 : 200, 0);
                if (report != null) exchange.getResponseBody().write(report.getBytes(UTF_8));
                return;
            }
            var task = find.apply(data.get("schedule").getAsString());
            if (task == null) {
                exchange.sendResponseHeaders(400, -1);
                return;
            }
            var token = data.get("fencing_token").getAsString();
            if (database.queryForObject("SELECT claim_run(?, ?)", Boolean.class, id, token)) {
                var work = CompletableFuture.runAsync(() -> perform(task, data, id, token), workers);
                // The heartbeat also covers the wait for a free worker.
                var heartbeat = HEARTBEATS.scheduleWithFixedDelay(() -> write("SELECT renew_run(?, ?)", id, token), 5, 5, SECONDS);
                work.whenComplete((result, error) -> {
                    heartbeat.cancel(false);
                    if (error != null) error.printStackTrace();
                });
            }
            exchange.getResponseHeaders().set("Location", "/jobs/status");
            exchange.sendResponseHeaders(202, -1);
        } catch (GeneralSecurityException error) {
            throw new IOException(error);
        }
    }

    private void perform(Task task, JsonObject data, String id, String token) {
        String state = "failed", message = "";
        try {
            BooleanSupplier cancelled = () -> database.queryForObject("SELECT must_stop_run(?, ?)", Boolean.class, id, token);
            state = task.run(data, cancelled) ? "succeeded" : "cancelled";
        } catch (Exception error) {
            message = error.toString();
        }
        write("SELECT finish_run(?, ?, ?, ?)", id, token, state, message);
    }

    /** Only logs an error, because an exception would end all further heartbeats of the run. */
    private void write(String sql, Object... values) {
        try {
            database.queryForList(sql, values);
        } catch (RuntimeException error) {
            System.err.println(Arrays.toString(values) + " was not stored: " + error);
        }
    }

    private boolean isSigned(Headers headers, byte[] body) throws GeneralSecurityException {
        var time = headers.getFirst("webhook-timestamp");
        var mac = Mac.getInstance("HmacSHA256");
        mac.init(new SecretKeySpec(Base64.getDecoder().decode(key.strip().replace("whsec_", "")), "HmacSHA256"));
        mac.update((headers.getFirst("webhook-id") + "." + time + ".").getBytes(UTF_8));
        byte[] expected = ("v1," + Base64.getEncoder().encodeToString(mac.doFinal(body))).getBytes(UTF_8);
        var signatures = Objects.toString(headers.getFirst("webhook-signature"), "").split(" ");
        return Arrays.stream(signatures).anyMatch(given -> MessageDigest.isEqual(expected, given.getBytes(UTF_8)))
            && Math.abs(System.currentTimeMillis() / 1000 - Long.parseLong(time)) <= 300;
    }
}
