import java.math.BigDecimal;
import java.sql.*;
import java.time.OffsetDateTime;
import java.util.UUID;

/** Prints what the JDBC driver gets from each of the given URLs, followed by an empty line. */
public class DriverHabits {
    public static void main(String[] urls) throws Exception {
        for (String url : urls) {
            try (Connection connection = DriverManager.getConnection(url)) {
                run(connection);
            }
            System.out.println();
        }
    }

    static void run(Connection connection) throws Exception {
        System.out.println(connection.isValid(60) + " " + connection.getTransactionIsolation());
        Statement plain = connection.createStatement();
        plain.execute("CREATE TABLE j (id int PRIMARY KEY, price numeric(8, 2), at timestamptz, u uuid, tags text[])");
        connection.setAutoCommit(false);
        PreparedStatement insert = connection.prepareStatement("INSERT INTO j VALUES (?, ?, ?, ?, ?)");
        for (int id = 0; id < 7; id++) {
            insert.setInt(1, id);
            insert.setBigDecimal(2, new BigDecimal("1.005").multiply(new BigDecimal(id)));
            insert.setObject(3, OffsetDateTime.parse("2024-02-29T23:59:58.123456+01:00").plusDays(id));
            insert.setObject(4, new UUID(id, id));
            insert.setArray(5, connection.createArrayOf("text", new String[] {"a b", null}));
            insert.addBatch();
        }
        System.out.println(java.util.Arrays.toString(insert.executeBatch()));
        connection.commit();
        // From the fifth run, the driver prepares the statement and asks for binary results.
        PreparedStatement select = connection.prepareStatement("SELECT * FROM j WHERE id >= ? ORDER BY id");
        select.setFetchSize(2);
        for (int id = 0; id < 7; id++) {
            select.setLong(1, id);
            try (ResultSet rows = select.executeQuery()) {
                while (rows.next()) {
                    for (int column = 1; column <= 5; column++) {
                        System.out.print(rows.getObject(column) + "|");
                    }
                    System.out.println();
                }
            }
        }
        Savepoint savepoint = connection.setSavepoint();
        try {
            plain.execute("INSERT INTO j (id) VALUES (1)");
        } catch (SQLException error) {
            System.out.println(error.getSQLState());
        }
        connection.rollback(savepoint);
        System.out.println(plain.executeUpdate("DELETE FROM j WHERE id < 2", Statement.RETURN_GENERATED_KEYS));
        connection.commit();
    }
}
