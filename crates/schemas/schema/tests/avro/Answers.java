// Writes what Apache Avro for Java answers into the tables beside this file: every line that begins
// with '>' is an answer, and is written anew.
//
//   mvn dependency:copy-dependencies -DoutputDirectory=lib     (org.apache.avro:avro:1.12.0)
//   java -cp 'lib/*' Answers.java canonical.txt compatibility.txt records.txt

import java.io.ByteArrayOutputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.util.*;
import org.apache.avro.*;
import org.apache.avro.generic.*;
import org.apache.avro.io.*;

public class Answers {
  static final List<String> out = new ArrayList<>();
  static final Map<String, Schema> group = new LinkedHashMap<>();
  static Schema writer, reader;

  public static void main(String[] files) throws Exception {
    for (String file : files) {
      out.clear();
      List<String> lines = new ArrayList<>(Files.readAllLines(Path.of(file)));
      lines.removeIf(line -> line.startsWith(">"));
      lines.add("");
      for (String line : lines) {
        if (line.isEmpty() && !group.isEmpty()) compareGroup();
        out.add(line);
        if (line.isEmpty() || line.startsWith("#")) continue;
        if (file.startsWith("canonical")) canonical(line);
        if (file.startsWith("compatibility")) {
          String[] parts = line.split(" ", 2);
          group.put(parts[0], parse(parts[1]));
        }
        if (file.startsWith("records")) record(line);
      }
      out.remove(out.size() - 1);
      Files.write(Path.of(file), out);
    }
  }

  static Schema parse(String text) {
    return new Schema.Parser(NameValidator.STRICT_VALIDATOR).parse(text);
  }

  static void canonical(String line) {
    try {
      out.add("> " + parse(line));
    } catch (Exception e) {
      out.add("> refused");
    }
  }

  static void compareGroup() {
    for (var r : group.entrySet())
      for (var w : group.entrySet()) {
        var result = SchemaCompatibility.checkReaderWriterCompatibility(r.getValue(), w.getValue());
        List<String> reasons = new ArrayList<>();
        for (var reason : result.getResult().getIncompatibilities())
          reasons.add(reason.getType() + " " + reason.getLocation() + " " + reason.getMessage());
        String text = reasons.isEmpty() ? "reads" : String.join(" | ", reasons);
        out.add("> " + r.getKey() + " " + w.getKey() + ": " + text);
      }
    group.clear();
  }

  // "schema S", "reader R" and then "json J": J as binary, and what R reads from that.
  static void record(String line) {
    String[] parts = line.split(" ", 2);
    if (parts[0].equals("schema")) writer = reader = parse(parts[1]);
    if (parts[0].equals("reader")) reader = parse(parts[1]);
    if (!parts[0].equals("json")) return;
    try {
      Decoder json = DecoderFactory.get().jsonDecoder(writer, parts[1]);
      Object value = new GenericDatumReader<Object>(writer).read(null, json);
      ByteArrayOutputStream bytes = new ByteArrayOutputStream();
      BinaryEncoder binary = EncoderFactory.get().binaryEncoder(bytes, null);
      new GenericDatumWriter<Object>(writer).write(value, binary);
      binary.flush();
      out.add("> " + HexFormat.of().formatHex(bytes.toByteArray()));
      Decoder back = DecoderFactory.get().binaryDecoder(bytes.toByteArray(), null);
      Object read = new GenericDatumReader<Object>(writer, reader).read(null, back);
      ByteArrayOutputStream text = new ByteArrayOutputStream();
      JsonEncoder encoder = EncoderFactory.get().jsonEncoder(reader, text);
      new GenericDatumWriter<Object>(reader).write(read, encoder);
      encoder.flush();
      out.add("> " + text.toString(StandardCharsets.UTF_8));
    } catch (Exception e) {
      out.add("> refused");
    }
  }
}
