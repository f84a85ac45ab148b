package example.belfry.internal.nodes;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayInputStream;
import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The credentials of one try.
 *
 * @param token the token, which is empty for a cluster without a key
 * @param keys the fingerprints of the cluster keys to trust, newest first
 */
record Proof(String token, List<String> keys) {
  private static final Pattern OWN_TOKEN = Pattern.compile("belfry_[0-9a-z]{26}_([0-9a-z]{26})");
  private static final Pattern WEB_TOKEN = Pattern.compile("[\\w-]+\\.[\\w-]+\\.[\\w-]+");
  private static final Pattern FINGERPRINTS =
      Pattern.compile("[0-9a-z]{26}(\\s*,\\s*[0-9a-z]{26})*");
  // A JSON Web Token begins with a brace and a quote in Base64.
  private static final Pattern ANY_TOKEN = Pattern.compile("belfry_[0-9a-z]{26}_|\\beyJ[\\w-]+\\.");
  // This is far above any token or list of certificates.
  private static final int FILE_BYTES_MAX = 1 << 20;

  /** Throws IllegalArgumentException, with a message that never has the token. */
  static Proof read(String given, String file, String ca) {
    if (given.isEmpty() && file.isEmpty()) {
      return new Proof("", List.of());
    }
    String token =
        (file.isEmpty() ? given : new String(contentOf("token file", file), UTF_8)).strip();
    Matcher own = OWN_TOKEN.matcher(token);
    if (own.matches()) {
      return new Proof(token, List.of(own.group(1)));
    }
    if (!WEB_TOKEN.matcher(token).matches()) {
      throw new IllegalArgumentException(
          "the token is not valid: copy all 60 characters, from belfry_ on");
    }
    return new Proof(token, keysIn(ca.strip()));
  }

  @Override
  public String toString() {
    return "a token for the keys " + keys;
  }

  private static List<String> keysIn(String ca) {
    if (ca.isEmpty()) {
      throw new IllegalArgumentException(
          "a JSON Web Token needs the fingerprint of the cluster key: set ca or BELFRY_CA");
    }
    if (FINGERPRINTS.matcher(ca).matches()) {
      return List.of(ca.split("\\s*,\\s*"));
    }
    String mistake = "the CA file has no certificate: `belfry key ca` prints them";
    try {
      InputStream text = new ByteArrayInputStream(contentOf("CA file", ca));
      List<String> keys =
          CertificateFactory.getInstance("X.509").generateCertificates(text).stream()
              .map(Trust::fingerprint)
              .toList();
      if (keys.isEmpty()) {
        throw new IllegalArgumentException(mistake);
      }
      return keys;
    } catch (CertificateException e) {
      throw new IllegalArgumentException(mistake, e);
    }
  }

  private static byte[] contentOf(String role, String name) {
    try (InputStream file = new FileInputStream(name)) {
      return file.readNBytes(FILE_BYTES_MAX);
    } catch (IOException e) {
      // The exception repeats the name.
      if (ANY_TOKEN.matcher(name).find()) {
        throw new IllegalArgumentException(
            "the name of the " + role + " is a token: set token or BELFRY_TOKEN");
      }
      throw new IllegalArgumentException("cannot read the " + role + ": " + e.getMessage(), e);
    }
  }
}
