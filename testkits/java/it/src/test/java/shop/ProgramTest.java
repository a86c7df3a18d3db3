package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.gregorbroker.KafkaCluster;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Starts other JVMs, whose surroundings are unusual. */
class ProgramTest {
    public static void main(String[] args) {
        KafkaCluster.start().heal();
        System.out.println("has served");
    }

    private static void expect(String text, String property, Map<String, String> variables) throws IOException {
        var classPath = System.getProperty("java.class.path");
        var jvm = new ProcessBuilder("java", property, "-cp", classPath, "shop.ProgramTest");
        jvm.environment().putAll(variables);
        var output = new String(jvm.redirectErrorStream(true).start().getInputStream().readAllBytes());
        assertTrue(output.contains(text), output);
    }

    @Test
    void namesAnUnsupportedPlatform() throws IOException {
        expect("-mips: add io.github.gregorbroker:gregor-", "-Dos.arch=mips", Map.of());
    }

    @Test
    void needsNoCache(@TempDir Path temp) throws IOException {
        expect("has served", "-Djava.io.tmpdir=" + temp, Map.of("XDG_CACHE_HOME", "/dev/null"));
        assertEquals(List.of(), List.of(temp.toFile().list()));
    }

    @Test
    void repairsItsCache(@TempDir Path temp) throws IOException {
        var variables = Map.of("XDG_CACHE_HOME", temp.toString());
        expect("has served", "-ea", variables);
        Path folder = temp.resolve("gregor").toFile().listFiles()[0].toPath();
        Path abandoned = Files.move(folder.resolve("gregor"), folder.resolve("gregor1.part"));
        assertTrue(abandoned.toFile().setLastModified(1000));
        assertTrue(Files.createFile(folder.resolve("gregor")).toFile().setExecutable(true));
        expect("has served", "-ea", variables);
        assertEquals(List.of("gregor"), List.of(folder.toFile().list()));
    }

    @Test
    void showsTheEndOfALongLogAfterACrash(@TempDir Path temp) throws IOException {
        Path fake = Files.writeString(temp.resolve("fake"), "#!/bin/sh\necho {}; read -r _; seq 100000 >&2; exit 3");
        assertTrue(fake.toFile().setExecutable(true));
        expect("99999\n100000", "-ea", Map.of("GREGOR_BINARY", fake.toString()));
    }
}
