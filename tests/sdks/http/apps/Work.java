import com.google.gson.JsonObject;
import com.sun.net.httpserver.HttpServer;
import java.net.InetSocketAddress;
import java.nio.file.*;
import java.util.concurrent.Executors;
import java.util.function.BooleanSupplier;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

class Work {
    public static void main(String[] arguments) throws Exception {
        var database = new JdbcTemplate(new DriverManagerDataSource("jdbc:" + System.getenv("DATABASE_URL")));
        var server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(System.getenv("PORT"))), 0);
        server.createContext("/jobs", new Jobs(System.getenv("SIGNING_KEY"), database, Executors.newFixedThreadPool(4), Work::find));
        server.start();
    }

    static Jobs.Task find(String schedule) {
        if (schedule.equals("pay")) return Work::pay;
        if (schedule.startsWith("appointment-")) return Work::remind;
        return null;
    }

    static boolean remind(JsonObject data, BooleanSupplier cancelled) throws Exception {
        var line = data.get("schedule").getAsString() + " " + data.get("body").getAsString() + "\n";
        Files.writeString(Path.of(System.getenv("REMINDERS")), line, StandardOpenOption.APPEND);
        return true;
    }

    static boolean pay(JsonObject data, BooleanSupplier cancelled) throws Exception {
        var folder = Path.of(data.get("body").getAsString());
        Files.writeString(folder.resolve("pid"), "" + ProcessHandle.current().pid());
        Files.writeString(folder.resolve("witness"), "began\n", StandardOpenOption.APPEND);
        while (!Files.exists(folder.resolve(data.get("attempt") + ".pay"))) {
            if (Files.exists(folder.resolve(data.get("attempt") + ".fail"))) throw new Exception("no funds");
            if (!Files.exists(folder.resolve(data.get("attempt") + ".block")) && cancelled.getAsBoolean()) return false;
            Thread.sleep(200);
        }
        Files.writeString(folder.resolve("witness"), "paid\n", StandardOpenOption.APPEND);
        return true;
    }
}
