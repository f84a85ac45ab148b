package example.belfry.rig;

import java.io.BufferedOutputStream;
import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.jar.JarOutputStream;
import java.util.stream.Stream;
import java.util.zip.Deflater;

/**
 * The classes of the tests as one jar, from which the test programs start. It has no service files,
 * like a fat jar whose build has lost them.
 */
public final class FatJar {
  private static final Path FILE = Path.of("target/programs.jar").toAbsolutePath();
  private static boolean isPacked;

  private FatJar() {}

  public static synchronized String path() throws IOException {
    if (!isPacked) {
      try (JarOutputStream jar =
          new JarOutputStream(new BufferedOutputStream(Files.newOutputStream(FILE)))) {
        jar.setLevel(Deflater.NO_COMPRESSION);
        for (Path part : parts()) {
          if (Files.isDirectory(part)) {
            addFolder(jar, part);
          } else {
            addJar(jar, part);
          }
        }
      }
      isPacked = true;
    }
    return FILE.toString();
  }

  private static List<Path> parts() {
    List<Path> parts = new ArrayList<>();
    for (String part : Programs.classPath().split(File.pathSeparator, -1)) {
      if (!part.isEmpty() && !part.matches(".*/(junit|assertj|byte-buddy|surefire)[^/]*\\.jar")) {
        parts.add(Path.of(part));
      }
    }
    return parts;
  }

  private static void addFolder(JarOutputStream jar, Path folder) throws IOException {
    try (Stream<Path> files = Files.walk(folder)) {
      for (Path file :
          files.filter(file -> isWanted(folder.relativize(file).toString())).toList()) {
        jar.putNextEntry(new JarEntry(folder.relativize(file).toString()));
        Files.copy(file, jar);
      }
    }
  }

  private static void addJar(JarOutputStream jar, Path source) throws IOException {
    try (JarFile other = new JarFile(source.toFile())) {
      for (JarEntry entry : other.stream().filter(entry -> isWanted(entry.getName())).toList()) {
        jar.putNextEntry(new JarEntry(entry.getName()));
        other.getInputStream(entry).transferTo(jar);
      }
    }
  }

  private static boolean isWanted(String name) {
    return name.endsWith(".class")
        && !name.startsWith("META-INF/")
        && !name.equals("module-info.class");
  }
}
