//! The column types of MySQL and MariaDB, with their aliases resolved.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Type {
    Boolean,
    /// Of so many bytes.
    Integer(usize),
    Float,
    Double,
    Decimal,
    Bit,
    Date,
    Time,
    DateTime,
    Timestamp,
    Year,
    Char,
    VarChar,
    Text,
    Binary,
    VarBinary,
    Blob,
    Enum,
    Set,
    Json,
    Uuid,
    Inet4,
    Inet6,
    Point,
    Geometry,
    Vector,
}

impl Type {
    /// Resolves a name in upper case, such as `NATIONAL CHAR VARYING` or `INT UNSIGNED`.
    pub(crate) fn of(name: &str) -> Option<Self> {
        Some(match name.split(' ').next()? {
            "BOOL" | "BOOLEAN" => Type::Boolean,
            "TINYINT" | "INT1" => Type::Integer(1),
            "SMALLINT" | "INT2" => Type::Integer(2),
            "MEDIUMINT" | "MIDDLEINT" | "INT3" => Type::Integer(3),
            "INT" | "INTEGER" | "INT4" => Type::Integer(4),
            "BIGINT" | "INT8" | "SERIAL" => Type::Integer(8),
            "FLOAT" | "FLOAT4" => Type::Float,
            "DOUBLE" | "REAL" | "FLOAT8" => Type::Double,
            "DECIMAL" | "DEC" | "NUMERIC" | "FIXED" => Type::Decimal,
            "BIT" => Type::Bit,
            "DATE" => Type::Date,
            "TIME" => Type::Time,
            "DATETIME" => Type::DateTime,
            "TIMESTAMP" => Type::Timestamp,
            "YEAR" | "SQL_TSI_YEAR" => Type::Year,
            "CHAR" | "CHARACTER" | "NCHAR" | "NATIONAL" if name.contains(" VAR") => Type::VarChar,
            "CHAR" | "CHARACTER" | "NCHAR" | "NATIONAL" => Type::Char,
            "VARCHAR" | "VARCHARACTER" | "NVARCHAR" => Type::VarChar,
            "LONG" if name.contains("VARBINARY") => Type::Blob,
            "TINYTEXT" | "TEXT" | "MEDIUMTEXT" | "LONGTEXT" | "LONG" => Type::Text,
            "BINARY" => Type::Binary,
            "VARBINARY" => Type::VarBinary,
            "TINYBLOB" | "BLOB" | "MEDIUMBLOB" | "LONGBLOB" => Type::Blob,
            "ENUM" => Type::Enum,
            "SET" => Type::Set,
            "JSON" => Type::Json,
            "UUID" => Type::Uuid,
            "INET4" => Type::Inet4,
            "INET6" => Type::Inet6,
            "POINT" => Type::Point,
            "GEOMETRY" | "LINESTRING" | "POLYGON" | "MULTIPOINT" | "MULTILINESTRING"
            | "MULTIPOLYGON" | "GEOMETRYCOLLECTION" | "GEOMCOLLECTION" => Type::Geometry,
            "VECTOR" => Type::Vector,
            _ => return None,
        })
    }

    /// Returns whether columns of this type inherit the table's character set.
    pub(crate) fn has_charset(self) -> bool {
        matches!(self, Type::Char | Type::VarChar | Type::Text | Type::Enum | Type::Set)
    }

    /// The number in `java.sql.Types` that Debezium reports.
    pub(crate) fn jdbc(self, name: &str) -> i32 {
        let is_national = name.starts_with('N');
        match self {
            Type::Bit => -7,
            Type::Boolean => 16,
            Type::Integer(1 | 2) => 5,
            Type::Integer(8) => -5,
            Type::Integer(_) | Type::Year => 4,
            Type::Float => 6,
            Type::Double if name.starts_with("REAL") => 7,
            Type::Double => 8,
            Type::Decimal if name.starts_with("NUMERIC") => 2,
            Type::Decimal => 3,
            Type::Char if is_national => -15,
            Type::VarChar if is_national => -9,
            Type::Char | Type::Enum | Type::Set => 1,
            Type::Binary => -2,
            Type::VarBinary => -3,
            Type::Blob => 2004,
            Type::Date => 91,
            Type::Time => 92,
            Type::DateTime => 93,
            Type::Timestamp => 2014,
            Type::Json | Type::Point | Type::Geometry | Type::Vector => 1111,
            Type::VarChar | Type::Text | Type::Uuid | Type::Inet4 | Type::Inet6 => 12,
        }
    }
}
