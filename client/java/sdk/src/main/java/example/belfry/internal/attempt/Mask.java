package example.belfry.internal.attempt;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLEncoder;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Locale;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.regex.Pattern;

/** Puts the name of each secret in its place. */
final class Mask {
  // Shorter texts occur by chance.
  private static final int SECRET_BYTES_MIN = 8;
  // Output without a line break is shown in pieces of this size.
  private static final int LINE_LENGTH_MAX = 64 << 10;
  // The header Authorization has this word before its secret part.
  private static final Pattern SCHEME = Pattern.compile("(?i)^(Bearer|Basic|Token)[ \\t]+");
  private static final Pattern PERCENT_CODE = Pattern.compile("%[0-9A-F]{2}");
  private static final Pattern UNICODE_ESCAPE = Pattern.compile("(?<=\\\\u)[0-9a-f]{4}");

  // The longest form comes first, because it may contain a shorter one.
  private final SortedMap<String, String> shownByForm =
      new TreeMap<>(
          Comparator.comparingInt(String::length)
              .reversed()
              .thenComparing(Comparator.naturalOrder()));
  // The last line of the output has not ended.
  private final StringBuilder line = new StringBuilder();

  /** Makes each line of the value a secret by itself. */
  void add(String name, String value) {
    for (String whole : value.lines().map(String::strip).toList()) {
      for (String part : List.of(whole, SCHEME.matcher(whole).replaceFirst(""))) {
        if (part.getBytes(UTF_8).length >= SECRET_BYTES_MIN) {
          formsOf(part).forEach(form -> shownByForm.putIfAbsent(form, "[secret " + name + "]"));
        }
      }
    }
  }

  /** Returns a whole text without its secrets. */
  String whole(String text) {
    for (var secret : shownByForm.entrySet()) {
      text = text.replace(secret.getKey(), secret.getValue());
    }
    return text;
  }

  /** Returns the output that can be shown now. A secret may be split between two writes. */
  String take(String piece) {
    if (shownByForm.isEmpty()) {
      return piece;
    }
    int lineBreak = piece.lastIndexOf('\n');
    int end = lineBreak < 0 ? 0 : line.length() + lineBreak + 1;
    line.append(piece);
    end = Math.max(end, safeCut());
    String ready = line.substring(0, end);
    line.delete(0, end);
    return whole(ready);
  }

  /** Returns the last line as far as it has come. */
  String rest() {
    return whole(line.toString());
  }

  /** Finds a place in a long line that no secret lies across. Returns 0 for a short line. */
  private int safeCut() {
    int end = line.length() - shownByForm.firstKey().length();
    if (end <= LINE_LENGTH_MAX) {
      return 0;
    }
    int cut = Character.isLowSurrogate(line.charAt(end)) ? end - 1 : end;
    for (String form : shownByForm.keySet()) {
      int at = line.indexOf(form, end - form.length() + 1);
      if (at >= 0) {
        cut = Math.min(cut, at);
      }
    }
    return cut;
  }

  /** Returns a line as it is, and as shells, JSON and URLs quote it. */
  private static List<String> formsOf(String text) {
    List<String> forms = new ArrayList<>(List.of(text, text.replace("'", "'\\''")));
    String ascii = json(text, "", '~');
    String upper =
        UNICODE_ESCAPE.matcher(ascii).replaceAll(code -> code.group().toUpperCase(Locale.ROOT));
    // Gson escapes the characters of HTML.
    for (String form :
        List.of(
            json(text, "", Character.MAX_VALUE),
            json(text, "<>&='", Character.MAX_VALUE),
            ascii,
            upper)) {
      // A structured log quotes a JSON document once more.
      forms.addAll(List.of(form, form.replace("/", "\\/"), json(form, "", Character.MAX_VALUE)));
    }
    String query = URLEncoder.encode(text, UTF_8);
    String path = query.replace("+", "%20");
    for (String form : List.of(query, path, path.replace("*", "%2A").replace("%7E", "~"))) {
      String lower =
          PERCENT_CODE.matcher(form).replaceAll(code -> code.group().toLowerCase(Locale.ROOT));
      forms.addAll(List.of(form, form.replace("%2F", "/"), lower));
    }
    return forms;
  }

  private static String json(String text, String alsoEscaped, char plainMax) {
    StringBuilder quoted = new StringBuilder();
    for (int i = 0; i < text.length(); i++) {
      char c = text.charAt(i);
      int simple = "\"\\\t\b\f".indexOf(c);
      if (simple >= 0) {
        quoted.append('\\').append("\"\\tbf".charAt(simple));
      } else if (c < ' ' || c > plainMax || alsoEscaped.indexOf(c) >= 0) {
        quoted.append(String.format(Locale.ROOT, "\\u%04x", (int) c));
      } else {
        quoted.append(c);
      }
    }
    return quoted.toString();
  }
}
