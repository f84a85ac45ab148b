package example.belfry.internal.nodes;

import java.math.BigInteger;
import java.net.Socket;
import java.security.GeneralSecurityException;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.List;
import javax.net.ssl.SSLEngine;
import javax.net.ssl.X509ExtendedTrustManager;

/**
 * Accepts only a node whose certificate one of the cluster keys has signed (TOKEN-2). It checks no
 * name, because only nodes have certificates of the key (TRUST-1).
 */
final class Trust extends X509ExtendedTrustManager {
  private static final String DIGITS = "0123456789abcdefghjkmnpqrstvwxyz";

  private final List<String> keys;
  private volatile boolean hasRefused;

  Trust(List<String> keys) {
    this.keys = keys;
  }

  /** Writes the first 128 bits of the SHA-256 of the public key as a ULID. */
  static String fingerprint(Certificate certificate) {
    byte[] hash;
    try {
      hash = MessageDigest.getInstance("SHA-256").digest(certificate.getPublicKey().getEncoded());
    } catch (NoSuchAlgorithmException e) {
      throw new IllegalStateException("each JVM has SHA-256", e);
    }
    BigInteger number = new BigInteger(1, hash, 0, 16);
    StringBuilder text = new StringBuilder();
    for (int shift = 125; shift >= 0; shift -= 5) {
      text.append(DIGITS.charAt(number.shiftRight(shift).intValue() & 31));
    }
    return text.toString();
  }

  /** Returns the name to ask for. A node without the oldest key answers with its own (TRUST-3). */
  String serverName() {
    return keys.getLast() + ".belfry.internal";
  }

  /** Returns true if a node has shown the certificate of another cluster. */
  boolean hasRefused() {
    return hasRefused;
  }

  @Override
  public void checkServerTrusted(X509Certificate[] chain, String type) throws CertificateException {
    for (int i = 1; i < chain.length; i++) {
      if (keys.contains(fingerprint(chain[i])) && hasSigned(chain[i], chain[0])) {
        return;
      }
    }
    hasRefused = true;
    throw new CertificateException("no trusted key has signed the certificate");
  }

  @Override
  public void checkServerTrusted(X509Certificate[] chain, String type, Socket socket)
      throws CertificateException {
    checkServerTrusted(chain, type);
  }

  @Override
  public void checkServerTrusted(X509Certificate[] chain, String type, SSLEngine engine)
      throws CertificateException {
    checkServerTrusted(chain, type);
  }

  @Override
  public void checkClientTrusted(X509Certificate[] chain, String type) throws CertificateException {
    throw new CertificateException("the SDK is no server");
  }

  @Override
  public void checkClientTrusted(X509Certificate[] chain, String type, Socket socket)
      throws CertificateException {
    checkClientTrusted(chain, type);
  }

  @Override
  public void checkClientTrusted(X509Certificate[] chain, String type, SSLEngine engine)
      throws CertificateException {
    checkClientTrusted(chain, type);
  }

  @Override
  public X509Certificate[] getAcceptedIssuers() {
    return new X509Certificate[0];
  }

  private static boolean hasSigned(X509Certificate authority, X509Certificate certificate) {
    try {
      certificate.verify(authority.getPublicKey());
      return true;
    } catch (GeneralSecurityException e) {
      return false;
    }
  }
}
