package example.belfry.internal.nodes;

import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The address of a node. An IPv6 host has its brackets. */
record Address(String host, int port, boolean isSecured) {
  private static final Pattern FORM =
      Pattern.compile("(https?://)?(\\[[0-9a-f:.]+]|[\\p{L}0-9._-]+):([0-9]{1,5})/?");
  private static final Pattern LOOPBACK =
      Pattern.compile("localhost|\\[::1]|127(\\.[0-9]{1,3}){3}");
  private static final int PORT_MAX = 65_535;

  static Address parse(String text, boolean hasToken) {
    Matcher parts = FORM.matcher(text.toLowerCase(Locale.ROOT));
    if (!parts.matches() || Integer.parseInt(parts.group(3)) > PORT_MAX) {
      throw invalid(text, "not the address of a node: write host:port");
    }
    boolean isSecured = parts.group(1) == null ? hasToken : parts.group(1).equals("https://");
    if (isSecured && !hasToken) {
      throw invalid(text, "https needs a token, which says which nodes to trust");
    }
    if (hasToken && !isSecured && !LOOPBACK.matcher(parts.group(2)).matches()) {
      throw invalid(text, "a token is never sent to another host unencrypted: leave out http://");
    }
    return new Address(parts.group(2), Integer.parseInt(parts.group(3)), isSecured);
  }

  @Override
  public String toString() {
    return host + ":" + port;
  }

  private static IllegalArgumentException invalid(String text, String why) {
    return new IllegalArgumentException("endpoint \"" + text + "\": " + why);
  }
}
