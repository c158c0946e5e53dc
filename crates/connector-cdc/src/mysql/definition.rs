//! Tables of MySQL as their definitions say, and as the history of schemas stores them.

use serde_json::{Value as Json, json};

/// A table.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Definition {
    pub(crate) charset: Option<String>,
    pub(crate) columns: Vec<Column>,
    /// The names of its columns.
    pub(crate) primary_key: Vec<String>,
    /// The columns of the first unique index, for tables without a primary key.
    pub(crate) unique: Vec<String>,
}

/// A column of a table.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Column {
    pub(crate) name: String,
    /// In capitals, with what follows: `INT UNSIGNED ZEROFILL`.
    pub(crate) type_name: String,
    pub(crate) length: Option<u32>,
    pub(crate) scale: Option<u32>,
    pub(crate) optional: bool,
    pub(crate) auto_increment: bool,
    pub(crate) generated: bool,
    pub(crate) charset: Option<String>,
    /// The words of an ENUM or SET.
    pub(crate) words: Vec<String>,
    /// The literal of the default, if it has one.
    pub(crate) default: Option<String>,
}

impl Definition {
    pub(crate) fn column(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name.eq_ignore_ascii_case(name))
    }

    /// The columns that tell rows apart.
    pub(crate) fn key(&self) -> &[String] {
        if self.primary_key.is_empty() { &self.unique } else { &self.primary_key }
    }

    /// Writes the table as Debezium's history does.
    pub(crate) fn json(&self) -> Json {
        let columns = self.columns.iter().enumerate().map(|(at, column)| {
            let mut json = json!({
                "name": column.name,
                "jdbcType": jdbc_type(column),
                "typeName": column.type_name,
                "typeExpression": column.type_name,
                "charsetName": column.charset,
                "position": at + 1,
                "optional": column.optional,
                "autoIncremented": column.auto_increment,
                "generated": column.generated,
                "comment": null,
                "hasDefaultValue": column.default.is_some() || column.optional,
                "enumValues": column.words.iter().map(|word| quoted(word)).collect::<Vec<_>>(),
            });
            let mut put = |name: &str, value: Json| json[name] = value;
            if let Some(length) = column.length {
                put("length", length.into());
            }
            if let Some(scale) = column.scale {
                put("scale", scale.into());
            }
            if let Some(default) = &column.default {
                put("defaultValueExpression", default.as_str().into());
            }
            json
        });
        json!({
            "defaultCharsetName": self.charset,
            "primaryKeyColumnNames": self.key(),
            "columns": columns.collect::<Vec<_>>(),
            "attributes": [],
        })
    }

    /// Reads a table that Debezium stored.
    pub(crate) fn read(json: &Json) -> Option<Self> {
        let text = |json: &Json| json.as_str().map(str::to_owned);
        let number = |json: &Json| json.as_u64().and_then(|number| u32::try_from(number).ok());
        let column = |json: &Json| {
            let words = json["enumValues"].as_array().into_iter().flatten();
            Some(Column {
                name: text(&json["name"])?,
                type_name: text(&json["typeName"])?.to_ascii_uppercase(),
                length: number(&json["length"]),
                scale: number(&json["scale"]),
                optional: json["optional"].as_bool().unwrap_or(true),
                auto_increment: json["autoIncremented"].as_bool().unwrap_or(false),
                generated: json["generated"].as_bool().unwrap_or(false),
                charset: text(&json["charsetName"]),
                words: words.filter_map(Json::as_str).map(unquoted).collect(),
                default: text(&json["defaultValueExpression"]),
            })
        };
        let key = json["primaryKeyColumnNames"].as_array()?.iter().filter_map(text);
        Some(Definition {
            charset: text(&json["defaultCharsetName"]),
            columns: json["columns"].as_array()?.iter().map(column).collect::<Option<_>>()?,
            primary_key: key.collect(),
            unique: Vec::new(),
        })
    }
}

fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', "''"))
}

fn unquoted(word: &str) -> String {
    let inner = word.strip_prefix('\'').and_then(|word| word.strip_suffix('\''));
    inner.map_or_else(|| word.to_owned(), |word| word.replace("''", "'").replace("\\'", "'"))
}

/// The number by which Java knows a type.
fn jdbc_type(column: &Column) -> i32 {
    let first = column.type_name.split(' ').next().unwrap_or_default();
    match first {
        "BIT" => -7,
        "BOOL" | "BOOLEAN" => 16,
        "TINYINT" | "SMALLINT" | "INT1" | "INT2" | "YEAR" => 5,
        "INT" | "INTEGER" | "MEDIUMINT" | "INT3" | "INT4" | "MIDDLEINT" => 4,
        "BIGINT" | "INT8" | "SERIAL" => -5,
        "FLOAT" => 6,
        "DOUBLE" => 8,
        "REAL" => 7,
        "DECIMAL" | "DEC" | "NUMERIC" | "FIXED" => 3,
        "CHAR" | "ENUM" | "SET" => 1,
        "BINARY" => -2,
        "VARBINARY" => -3,
        "TINYBLOB" | "BLOB" | "MEDIUMBLOB" | "LONGBLOB" => 2004,
        "DATE" => 91,
        "TIME" => 92,
        "DATETIME" => 93,
        "TIMESTAMP" => 2014,
        "JSON" | "GEOMETRY" | "POINT" | "LINESTRING" | "POLYGON" | "VECTOR" => 1111,
        _ => 12,
    }
}
