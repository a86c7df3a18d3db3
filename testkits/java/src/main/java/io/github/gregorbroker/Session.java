package io.github.gregorbroker;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/** Exchanges lines with {@code gregor run}. The process ends with the JVM, after all shutdown hooks, at the latest. */
final class Session {
    private static final int LOG_LINES = 40;
    private static final int EXIT_SECONDS = 30;

    private final Process process;
    private final BufferedReader answers;
    private final Queue<String> log = new ConcurrentLinkedQueue<>();
    private final Thread logReader = new Thread(this::readLog, "gregor-log");
    private final AtomicBoolean closed = new AtomicBoolean();

    Session(List<String> flags) {
        List<String> command = new ArrayList<>(List.of(Program.find(), "run", "--log-level=info"));
        command.addAll(flags);
        try {
            process = new ProcessBuilder(command).start();
        } catch (IOException e) {
            throw new GregorException(e.getMessage() + "; set GREGOR_BINARY to a gregor that may run here", e);
        }
        answers = linesOf(process.getInputStream());
        logReader.setDaemon(true);
        logReader.start();
    }

    private static BufferedReader linesOf(InputStream in) {
        return new BufferedReader(new InputStreamReader(in, StandardCharsets.UTF_8));
    }

    private void readLog() {
        try (BufferedReader lines = linesOf(process.getErrorStream())) {
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                log.add(line);
                if (log.size() > LOG_LINES) {
                    log.remove();
                }
            }
        } catch (IOException e) {
            log.add("cannot read the rest of the log: " + e);
        }
    }

    String log() {
        return String.join("\n", log);
    }

    synchronized Map<String, String> request(String op, Map<String, ?> fields) {
        if (closed.get()) {
            throw new GregorException("the cluster is closed");
        }
        Map<String, Object> request = new HashMap<>(fields);
        request.put("op", op);
        try {
            process.getOutputStream().write((Json.encode(request) + "\n").getBytes(StandardCharsets.UTF_8));
            process.getOutputStream().flush();
        } catch (IOException e) {
            throw exitError(e);
        }
        return read();
    }

    Map<String, String> read() {
        String line;
        try {
            line = answers.readLine();
        } catch (IOException e) {
            throw exitError(e);
        }
        if (line == null) {
            throw exitError(null);
        }
        Map<String, String> answer = Json.decode(line);
        if (answer.containsKey("error")) {
            throw new GregorException(answer.get("error"));
        }
        return answer;
    }

    void close() {
        boolean hasFailed = !closed.getAndSet(true) && !process.isAlive() && process.exitValue() != 0;
        if (hasFailed) {
            throw exitError(null);
        }
        process.toHandle().destroy(); // unlike Process.destroy, it leaves the log open
        awaitExit();
    }

    private GregorException exitError(IOException cause) {
        int status = awaitExit();
        return new GregorException("gregor exited with status " + status + "; its log ends with:\n" + log(), cause);
    }

    private int awaitExit() {
        try {
            if (!process.waitFor(EXIT_SECONDS, TimeUnit.SECONDS)) {
                process.toHandle().destroyForcibly();
            }
            TimeUnit.SECONDS.timedJoin(logReader, EXIT_SECONDS); // the log ends when the data is deleted
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        return process.destroyForcibly().onExit().join().exitValue();
    }
}
