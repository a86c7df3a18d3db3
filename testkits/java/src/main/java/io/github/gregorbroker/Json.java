package io.github.gregorbroker;

import java.util.HashMap;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** The JSON of the protocol. A library could conflict with the version that the tested application needs. */
final class Json {
    private static final Pattern FIELD = Pattern.compile("\"(\\w+)\":(?:(-?\\d+)|\"((?:[^\"\\\\]++|\\\\.)*+)\")");
    private static final Pattern ESCAPE = Pattern.compile("\\\\(?:u(\\p{XDigit}{4})|(.))");
    private static final Pattern UNSAFE = Pattern.compile("[\\p{Cntrl}\"\\\\]");

    private Json() {}

    /** Encodes a map, a number or a string. */
    static String encode(Object value) {
        if (value instanceof Map) {
            return ((Map<?, ?>) value).entrySet().stream()
                    .map(field -> encode(field.getKey()) + ":" + encode(field.getValue()))
                    .collect(Collectors.joining(",", "{", "}"));
        }
        if (value instanceof Number) {
            return value.toString();
        }
        Matcher unsafe = UNSAFE.matcher(value.toString());
        return '"' + unsafe.replaceAll(found -> String.format("\\\\u%04x", (int) found.group().charAt(0))) + '"';
    }

    /** Decodes an answer, which is an object of strings and integers. */
    static Map<String, String> decode(String line) {
        Map<String, String> fields = new HashMap<>();
        for (Matcher field = FIELD.matcher(line); field.find(); ) {
            fields.put(field.group(1), field.group(2) != null ? field.group(2) : unescape(field.group(3)));
        }
        return fields;
    }

    private static String unescape(String text) {
        return ESCAPE.matcher(text).replaceAll(escape -> {
            char character = escape.group(1) != null
                    ? (char) Integer.parseInt(escape.group(1), 16)
                    : "\b\f\n\r\t\"\\/".charAt("bfnrt\"\\/".indexOf(escape.group(2)));
            return Matcher.quoteReplacement(String.valueOf(character));
        });
    }
}
