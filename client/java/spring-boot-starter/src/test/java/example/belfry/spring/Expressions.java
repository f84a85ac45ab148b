package example.belfry.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.function.Supplier;

/** Draws cron expressions of Spring, some of them misspelt. */
final class Expressions {
  /** Expressions that chance would seldom find, between bars. */
  static final List<String> ODDITIES =
      List.of(
          """
          | |-|@|@Daily| @daily |@yearly|@annually|@monthly|@weekly|@midnight|@hourly|@reboot|@every 1h|@by-hand|\
          0 9 * * *|0 0 9 * * * 2031|0\t0 9 * * *| 0  0 9 * * *\t|0 0 12 1-7 * MON|0 0 0 13 * FRI|0 0 0 */2 * FRI|\
          0 0 0 ? * ?|? 0 0 * * *|0 0 0 ?,1 * *|0 0 0 ?,L * *|0 0 0 * * ?,5L|0 0 0 * * */2|0 0 0 * * 0/2|0 0 0 * * 7/2|\
          0 0 0 * * 0-7|0 0 0 * * SUN-SAT|0 0 0 * * SAT-SUN|0 0 0 * * 6-0|0 0 0 * * 7-0|0 0 0 * * FRI-MON|0 0 0 * * 8|\
          0 0 0 * * monday|0 0 0 * JUL WED|0 0 0 * */FEB *|0 0 0 L * *|0 0 0 l * *|0 0 0 L-0 * *|0 0 0 L+1 * *|\
          0 0 0 L-27 * *|0 0 0 L-3W * *|0 0 0 LW * MON-FRI|0 0 0 1W * *|0 0 0 W * *|0 0 0 32W * *|0 0 0 L * FRI|\
          0 0 0 * * L|0 0 0 * * fril|0 0 0 * * 0L|0 0 0 * * 5#0|0 0 0 * * 5#5|0 0 0 * * 5#-1|0 0 0 * * 5#2#3|\
          0 0 0 * * 1-5#2|0 0 0 30 2 *|0 0 0 29 2 *|0 0 0 29 2 MON|H * * * * *|+5 * * * * *|005 * * * * *|\
          */90 * * * * *|*/0 * * * * *|/5 * * * * *|5/ * * * * *|1,,2 * * * * *|1, * * * * *|*-5 * * * * *|\
          1-2-3 * * * * *|0--0 * * * * *|0 */60 * * * *|0 0 0/1 * * ?|*/5,3 * * 1-7 * MON|0 0 24 * * *\
          """
              .split("\\|", -1));

  private static final List<String> MONTHS =
      List.of("jan FEB Mar apr MAY jun jul AUG sep oct Nov dec".split(" ", -1));
  private static final List<String> DAYS =
      List.of("sun MON Tue wed THU fri SAT SUN".split(" ", -1));

  private final Random random;

  Expressions(Random random) {
    this.random = random;
  }

  String next() {
    String text =
        String.join(
            " ",
            random.nextBoolean() ? "0" : list(() -> item(0, 59, List.of())),
            random.nextBoolean() ? "30" : list(() -> item(0, 59, List.of())),
            list(() -> item(0, 23, List.of())),
            random.nextInt(4) == 0 ? "?" : list(this::monthDay),
            list(() -> item(1, 12, MONTHS)),
            random.nextInt(4) == 0 ? "?" : list(this::weekDay));
    return random.nextInt(5) == 0 ? misspelt(text) : text;
  }

  private String list(Supplier<String> item) {
    if (random.nextInt(3) == 0) {
      return "*";
    }
    List<String> items = new ArrayList<>();
    do {
      items.add(item.get());
    } while (random.nextInt(4) == 0);
    return String.join(",", items);
  }

  private String monthDay() {
    if (random.nextInt(3) > 0) {
      return item(1, 31, List.of());
    }
    return pick("L", "LW", "L-" + random.nextInt(1, 28), random.nextInt(1, 32) + "W");
  }

  private String weekDay() {
    if (random.nextInt(3) > 0) {
      return item(0, 7, DAYS);
    }
    return value(random.nextInt(8), 0, DAYS) + pick("L", "#" + random.nextInt(1, 6));
  }

  private String item(int low, int high, List<String> names) {
    int first = random.nextInt(low, high + 1);
    String start = value(first, low, names);
    String text =
        pick("*", start, start, start + "-" + value(random.nextInt(first, high + 1), low, names));
    return random.nextInt(3) == 0
        ? text + "/" + random.nextInt(1, random.nextInt(2, high + 4))
        : text;
  }

  private String value(int number, int low, List<String> names) {
    return names.isEmpty() || random.nextBoolean()
        ? String.valueOf(number)
        : names.get(number - low);
  }

  /** Inserts, drops or replaces one character. */
  private String misspelt(String text) {
    int at = random.nextInt(text.length());
    return text.substring(0, at)
        + pick("", "", "*", "?", "/", "-", ",", " ", "0", "7", "9", "L", "W", "#", "+")
        + text.substring(at + random.nextInt(2));
  }

  private String pick(String... choices) {
    return choices[random.nextInt(choices.length)];
  }
}
