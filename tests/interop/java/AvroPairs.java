import java.nio.charset.StandardCharsets;
import java.util.Scanner;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/**
 * Reads lines with a reader's and a writer's schema, separated by a tab. For each it prints both schemas and whether
 * they are compatible, or "invalid".
 */
public class AvroPairs {
    public static void main(String[] args) throws Exception {
        Scanner in = new Scanner(System.in, StandardCharsets.UTF_8);
        while (in.hasNextLine()) {
            System.out.write((answer(in.nextLine().split("\t")) + "\n").getBytes(StandardCharsets.UTF_8));
        }
        System.out.flush();
    }

    static String answer(String[] pair) {
        Schema reader, writer;
        try {
            reader = new Schema.Parser(NameValidator.STRICT_VALIDATOR).parse(pair[0]);
            writer = new Schema.Parser(NameValidator.STRICT_VALIDATOR).parse(pair[1]);
        } catch (RuntimeException e) {
            return "invalid";
        }
        boolean compatible;
        try {
            compatible = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult().getIncompatibilities().isEmpty();
        } catch (RuntimeException e) { // a field matches two; Confluent's registry calls that incompatible
            compatible = false;
        }
        return reader + "\t" + writer + "\t" + compatible;
    }
}
