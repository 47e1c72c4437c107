import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.UUID;
import java.util.logging.Logger;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A node for Maelstrom's workload `echo`. The JDK has no parser of JSON, and these messages need none. */
public class Echo {
    public static void main(String[] args) {
        // Logging and random numbers need the configuration files of the JDK, which Debian keeps in /etc.
        Logger.getGlobal().info(UUID.randomUUID() + " runs on " + System.getProperty("java.home"));
        new BufferedReader(new InputStreamReader(System.in)).lines().forEach(Echo::answer);
    }

    static void answer(String request) {
        String type = field(request, "type").replaceAll("\"$", "_ok\"");
        String reply = "{\"type\":%s,\"in_reply_to\":%s,\"echo\":%s}"
                .formatted(type, field(request, "msg_id"), field(request, "echo"));
        String src = field(request, "dest"), dest = field(request, "src");
        System.out.printf("{\"src\":%s,\"dest\":%s,\"body\":%s}%n", src, dest, reply);
    }

    /** A string or a number, as JSON. */
    static String field(String message, String name) {
        Matcher found = Pattern.compile("\"" + name + "\":(\"[^\"]*\"|\\d+)").matcher(message);
        return found.find() ? found.group(1) : "null";
    }
}
