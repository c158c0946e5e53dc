import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.util.Set;

/** Prints what JDBC reports about the schema of test_tools.py. The argument is the URL. */
public class Metadata {
    private static final Set<String> NOT_COMPARABLE = Set.of("PAGES", "CARDINALITY", "REMARKS");

    public static void main(String[] args) throws SQLException {
        try (Connection connection = DriverManager.getConnection(args[0])) {
            DatabaseMetaData data = connection.getMetaData();
            System.out.println(connection.getSchema() + " " + data.getDefaultTransactionIsolation());
            System.out.println(data.getSQLKeywords().contains("ilike") + " " + data.getCatalogs().next());
            print(data.getSchemas());
            print(data.getTables(null, null, "%", new String[] {"TABLE", "VIEW", "MATERIALIZED VIEW"}));
            print(data.getColumns(null, "public", "%", "%"));
            print(data.getFunctions(null, "public", "%"));
            print(data.getProcedures(null, "public", "%"));
            print(data.getUDTs(null, "public", "none", null));
            for (String table : new String[] {"orders", "Order-Lines"}) {
                print(data.getPrimaryKeys(null, "public", table));
                print(data.getIndexInfo(null, "public", table, false, true));
                print(data.getBestRowIdentifier(null, "public", table, 0, true));
                print(data.getImportedKeys(null, "public", table));
                print(data.getExportedKeys(null, "public", table));
            }
            for (ResultSet types = data.getTypeInfo(); types.next(); ) {
                if (Set.of("numeric", "_jsonb", "interval").contains(types.getString(1))) {
                    System.out.println(types.getString(1) + " " + types.getInt(2));
                }
            }
            ResultSet rows = connection.prepareStatement("SELECT * FROM orders ORDER BY id").executeQuery();
            ResultSetMetaData columns = rows.getMetaData();
            for (int at = 1; at <= columns.getColumnCount(); at++) {
                System.out.println(columns.getColumnTypeName(at) + " " + columns.getPrecision(at));
            }
            print(rows);
        }
    }

    private static void print(ResultSet rows) throws SQLException {
        while (rows.next()) {
            for (int at = 1; at <= rows.getMetaData().getColumnCount(); at++) {
                String name = rows.getMetaData().getColumnLabel(at);
                if (!NOT_COMPARABLE.contains(name)) {
                    System.out.print(name + "=" + rows.getString(at) + " ");
                }
            }
            System.out.println();
        }
    }
}
