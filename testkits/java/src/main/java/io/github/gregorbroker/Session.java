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
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.TimeUnit;

/** Exchanges lines with {@code gregor run}. The process ends with the JVM, after all shutdown hooks, at the latest. */
final class Session {
    private static final int LOG_LINES = 40;
    private static final int EXIT_SECONDS = 30;

    private final Process process;
    private final BufferedReader answers;
    private final Queue<String> log = new ConcurrentLinkedQueue<>();
    private final Thread logReader = daemon(this::readLog);
    /** Uses the pipes, which ignore interrupts. It also reads the answer to a call that a timeout has interrupted. */
    private final ExecutorService exchanges = Executors.newSingleThreadExecutor(Session::daemon);

    Session(List<String> flags) {
        List<String> command = new ArrayList<>(List.of(Program.find(), "run", "--log-level=info"));
        command.addAll(flags);
        try {
            process = new ProcessBuilder(command).start();
        } catch (IOException e) {
            throw new GregorException(e.getMessage() + "; set GREGOR_BINARY to a gregor that may run here", e);
        }
        answers = linesOf(process.getInputStream());
        logReader.start();
    }

    private static Thread daemon(Runnable work) {
        Thread thread = new Thread(work, "gregor");
        thread.setDaemon(true);
        return thread;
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

    Map<String, String> awaitAddresses() {
        try {
            return exchange(answers::readLine);
        } catch (GregorException e) {
            end();
            throw e;
        }
    }

    Map<String, String> request(String op, Map<String, ?> fields) {
        Map<String, Object> request = new HashMap<>(fields);
        request.put("op", op);
        byte[] line = (Json.encode(request) + "\n").getBytes(StandardCharsets.UTF_8);
        return exchange(() -> {
            process.getOutputStream().write(line);
            process.getOutputStream().flush();
            return answers.readLine();
        });
    }

    private Map<String, String> exchange(Callable<String> work) {
        String line;
        try {
            line = exchanges.submit(work).get();
        } catch (RejectedExecutionException e) {
            throw new GregorException("the cluster is closed");
        } catch (ExecutionException e) {
            throw exitError(e.getCause());
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new GregorException("interrupted while waiting for the cluster", e);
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
        boolean hasFailed = !exchanges.isShutdown() && !process.isAlive() && process.exitValue() != 0;
        end();
        if (hasFailed) {
            throw exitError(null);
        }
    }

    private void end() {
        exchanges.shutdown();
        process.toHandle().destroy(); // unlike Process.destroy, it leaves the log open
        awaitExit();
    }

    private GregorException exitError(Throwable cause) {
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
