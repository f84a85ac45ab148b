import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.*;
import com.sun.net.httpserver.*;
import java.io.IOException;
import java.security.*;
import java.util.*;
import java.util.concurrent.Executor;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import org.springframework.jdbc.core.JdbcTemplate;

/** Serves /jobs and /jobs/status. Let the workers finish before the process ends. */
record Jobs(String key, JdbcTemplate database, Executor workers) implements HttpHandler {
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
                if (type.equals("run.cancel")) database.update("UPDATE job_runs SET cancel = true WHERE id = ?", id);
                var rows = database.queryForList("SELECT state, message FROM job_runs WHERE id = ?", id);
                exchange.sendResponseHeaders(rows.isEmpty() ? 404 : 200, 0);
                if (!rows.isEmpty()) exchange.getResponseBody().write(new Gson().toJson(rows.get(0)).getBytes(UTF_8));
            } else if (data.get("schedule").getAsString().equals("pay")) {
                if (database.queryForObject("SELECT claim_run(?, ?)", Boolean.class, id, data.get("fencing_token").getAsString())) {
                    workers.execute(() -> work(id, data));
                }
                exchange.getResponseHeaders().set("Location", "/jobs/status");
                exchange.sendResponseHeaders(202, -1);
            } else {
                exchange.sendResponseHeaders(400, -1);
            }
        } catch (GeneralSecurityException error) {
            throw new IOException(error);
        }
    }

    private void work(String id, JsonObject data) {
        String state = "failed", message = "";
        try {
            var cancel = "SELECT cancel FROM job_runs WHERE id = ?";
            state = Work.pay(data, () -> database.queryForObject(cancel, Boolean.class, id)) ? "succeeded" : "cancelled";
        } catch (Exception error) {
            message = error.toString();
        }
        database.update("UPDATE job_runs SET state = ?, message = ? WHERE id = ?", state, message, id);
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
