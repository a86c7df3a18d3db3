package io.github.gregorbroker;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Properties;

/** Unpacks gregor from the jar of this platform. The program is static, so one jar serves glibc and musl. */
final class Program {
    private static Path unpacked;

    private final String platform = platform();
    private final String name = platform.startsWith("windows") ? "gregor.exe" : "gregor";
    private final Properties facts = new Properties();

    private Program() {}

    static synchronized String find() {
        String chosen = System.getenv().getOrDefault("GREGOR_BINARY", "");
        if (!chosen.isEmpty()) {
            return chosen;
        }
        if (unpacked == null || !Files.isExecutable(unpacked)) {
            unpacked = new Program().unpack().toAbsolutePath();
        }
        return unpacked.toString();
    }

    private static String platform() {
        String system = System.getProperty("os.name").toLowerCase(Locale.ROOT).split(" ")[0].replace("mac", "darwin");
        return system + "-" + System.getProperty("os.arch").replace("x86_64", "amd64").replace("aarch64", "arm64");
    }

    private InputStream open(String file) {
        InputStream in = Program.class.getClassLoader().getResourceAsStream("gregor-" + platform + "/" + file);
        if (in == null) {
            throw new GregorException("there is no gregor for " + platform + ": add io.github.gregorbroker:gregor-"
                    + platform + " if it exists, or set GREGOR_BINARY to a build of gregor");
        }
        return in;
    }

    /** Prefers the user's cache, because unpacking takes longer than the start of a cluster. */
    private Path unpack() {
        List<IOException> failures = new ArrayList<>();
        try (InputStream in = open("program.properties")) {
            facts.load(in);
            return unpackInto(Files.createDirectories(cache().resolve("gregor").resolve(facts.getProperty("id"))));
        } catch (IOException e) {
            failures.add(e);
        }
        for (String property : List.of("java.io.tmpdir", "user.dir")) {
            try {
                Path folder = Files.createTempDirectory(Path.of(System.getProperty(property)), "gregor-program-");
                folder.toFile().deleteOnExit();
                folder.resolve(name).toFile().deleteOnExit();
                return unpackInto(folder);
            } catch (IOException e) {
                failures.add(e);
            }
        }
        throw new GregorException("cannot unpack gregor: " + failures + "; set XDG_CACHE_HOME to another folder");
    }

    private static Path cache() throws IOException {
        String chosen = System.getenv().getOrDefault("XDG_CACHE_HOME", "");
        Path folder = chosen.isEmpty() ? Path.of(System.getProperty("user.home"), ".cache") : Path.of(chosen);
        if (!folder.isAbsolute()) { // the home is "?" for a container's user without a name
            throw new IOException(folder + " is no absolute path");
        }
        return folder;
    }

    private Path unpackInto(Path folder) throws IOException {
        deleteAbandonedParts(folder);
        Path program = folder.resolve(name);
        if (isUsable(program)) {
            return program;
        }
        Path partial = Files.createTempFile(folder, name, ".part");
        try (InputStream in = open(name)) {
            Files.copy(in, partial, StandardCopyOption.REPLACE_EXISTING);
            if (!partial.toFile().setExecutable(true) || !Files.isExecutable(partial)) {
                throw new IOException(folder + " allows no programs (noexec)");
            }
            if (!isUsable(program)) { // another JVM may have been quicker
                Files.move(partial, program, StandardCopyOption.ATOMIC_MOVE);
            }
        } finally {
            Files.deleteIfExists(partial);
        }
        return program;
    }

    /** A killed JVM leaves its partial file. Another JVM may be writing a recent one, or deleting an old one. */
    private static void deleteAbandonedParts(Path folder) throws IOException {
        long anHourAgo = System.currentTimeMillis() - Duration.ofHours(1).toMillis();
        try (DirectoryStream<Path> parts = Files.newDirectoryStream(folder, "*.part")) {
            for (Path part : parts) {
                long writtenAt = part.toFile().lastModified(); // 0 for a missing file
                if (writtenAt != 0 && writtenAt < anHourAgo) {
                    Files.deleteIfExists(part);
                }
            }
        }
    }

    private boolean isUsable(Path program) throws IOException {
        return Files.isExecutable(program) && Long.toString(Files.size(program)).equals(facts.getProperty("size"));
    }
}
