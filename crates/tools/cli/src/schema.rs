//! `ottla schema`.

use clap::Subcommand;
use kafka_tools::error::Error;
use schema_client::Client;
use schema_impact::Break;
use serde_json::{Value, json};
use web::Method;
use web::url::encode;

use crate::outcomes::Outcomes;
use crate::record::schemas::RegistryOption;
use crate::show::{Cell, number, printable, table};
use crate::{Context, Format};

/// The options of `ottla schema`.
#[derive(Debug, clap::Args)]
pub struct SchemaArguments {
    #[command(subcommand)]
    command: Option<SchemaCommand>,
    #[command(flatten)]
    registry: RegistryOption,
}

#[derive(Debug, Subcommand)]
enum SchemaCommand {
    /// Lists the latest version of each subject. This is the default command.
    #[command(visible_alias = "ls")]
    List {
        /// Lists all versions of these subjects instead.
        subjects: Vec<String>,
    },
    /// Prints a schema.
    #[command(visible_aliases = ["get", "describe"])]
    Show {
        /// The subject, such as orders-value.
        #[arg(required_unless_present = "id")]
        subject: Option<String>,
        /// The version of the subject.
        #[arg(long, default_value = "latest", value_name = "VERSION")]
        schema_version: String,
        /// The ID of the schema.
        #[arg(long, conflicts_with_all = ["subject", "schema_version"])]
        id: Option<i32>,
    },
    /// Registers a schema, and prints its ID.
    #[command(visible_alias = "register")]
    Create {
        #[command(flatten)]
        file: SchemaFile,
        /// Registers it even if it takes a field from a view, a query, a sink or a table.
        #[arg(long)]
        force: bool,
    },
    /// Checks a schema against its subject and its topic's jobs. Exits with 1 if it is incompatible,
    /// or breaks a job.
    #[command(visible_alias = "check-compatibility")]
    Check {
        #[command(flatten)]
        file: SchemaFile,
        /// Compares with this version only. By default, the compatibility level decides.
        #[arg(long, value_name = "VERSION")]
        schema_version: Option<String>,
    },
    /// Shows or sets the compatibility level.
    Compatibility {
        /// The subject. The default is the global level.
        #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
        subject: Option<String>,
        /// The new level, such as BACKWARD, FULL_TRANSITIVE or NONE.
        #[arg(long)]
        level: Option<String>,
    },
    /// Soft-deletes subjects. Their records stay readable.
    Delete {
        /// The subjects.
        #[arg(required = true)]
        subjects: Vec<String>,
        /// Deletes only this version.
        #[arg(long, value_name = "VERSION")]
        schema_version: Option<String>,
        /// Erases what was soft-deleted before. This cannot be undone.
        #[arg(long, visible_alias = "permanent")]
        erase: bool,
    },
}

#[derive(Debug, clap::Args)]
struct SchemaFile {
    /// The subject, such as orders-value.
    subject: String,
    /// The file with the schema: .avsc or .avro, .proto, or .json for JSON Schema.
    #[arg(long, value_name = "FILE")]
    schema: String,
    /// The type of the schema, instead of the one that the file's extension implies.
    #[arg(long = "type", value_name = "TYPE", ignore_case = true, value_parser = ["avro", "protobuf", "json"])]
    kind: Option<String>,
    /// The schemas that it references.
    #[arg(long, value_delimiter = ',', value_name = "NAME:SUBJECT:VERSION")]
    references: Vec<String>,
}

impl SchemaFile {
    fn body(&self, files: &env::Files) -> Result<Value, Error> {
        let invalid = |reason: String| Error::File { path: self.schema.clone(), reason };
        let kind = match (self.kind.as_deref(), self.schema.rsplit('.').next()) {
            (Some(kind), _) => kind,
            (None, Some("avsc" | "avro")) => "avro",
            (None, Some("proto")) => "protobuf",
            (None, Some("json")) => "json",
            (None, _) => return Err(invalid("unknown file extension; add --type".to_owned())),
        };
        let bytes = files.read(&self.schema).map_err(|error| invalid(error.to_string()))?;
        let text = String::from_utf8(bytes).map_err(|error| invalid(error.to_string()))?;
        // Editors on Windows begin a file with a byte order mark.
        let text = text.strip_prefix('\u{feff}').unwrap_or(&text);
        let mut references = Vec::new();
        for given in &self.references {
            references.push(reference(given).ok_or_else(|| {
                Error::Refused(format!("invalid reference {given}: expected NAME:SUBJECT:VERSION"))
            })?);
        }
        Ok(json!({"schema": text, "schemaType": kind.to_uppercase(), "references": references}))
    }
}

/// The name may be a URL, with colons.
fn reference(text: &str) -> Option<Value> {
    let (rest, version) = text.rsplit_once(':')?;
    let (name, subject) = rest.rsplit_once(':')?;
    let version: i32 = version.parse().ok()?;
    Some(json!({"name": name, "subject": subject, "version": version}))
}

async fn call(
    client: &Client,
    method: Method,
    path: &str,
    body: Option<Value>,
) -> Result<Value, Error> {
    let failed =
        |reason: String| Error::Refused(format!("Schema Registry: {}", printable(&reason)));
    let body = body.map(|it| it.to_string()).unwrap_or_default();
    let response = Box::pin(client.send(method, path, body)).await;
    let response = response.map_err(|error| failed(error.to_string()))?;
    serde_json::from_slice(&response).map_err(|error| failed(format!("invalid response: {error}")))
}

fn versions(subject: &str, only: Option<&str>) -> String {
    let only = only.map(|it| format!("/{}", encode(it))).unwrap_or_default();
    format!("/subjects/{}/versions{only}", encode(subject))
}

fn named(subject: &str, error: &Error) -> Error {
    Error::Refused(format!("{}: {error}", printable(subject)))
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

pub(super) async fn run(
    arguments: SchemaArguments,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let client = &Box::pin(arguments.registry.client(context)).await?;
    let Some(command) = arguments.command else { return list(client, &[], context).await };
    match command {
        SchemaCommand::List { subjects } => list(client, &subjects, context).await,
        SchemaCommand::Show { subject, schema_version, id } => {
            let path = match id {
                Some(id) => format!("/schemas/ids/{id}"),
                None => versions(&subject.unwrap_or_default(), Some(&schema_version)),
            };
            let found = call(client, Method::GET, &path, None).await?;
            let text = found["schema"].as_str().filter(|_| context.format == Format::Table);
            Ok(context.terminal.print(text.map_or_else(|| format!("{found:#}"), str::to_owned))?)
        }
        SchemaCommand::Create { file, force } => create(client, file, force, context).await,
        SchemaCommand::Check { file, schema_version } => {
            check(client, &file, schema_version.as_deref(), context).await
        }
        SchemaCommand::Compatibility { subject, level } => {
            let suffix =
                subject.as_deref().map(|it| format!("/{}", encode(it))).unwrap_or_default();
            let (method, query, field) = if level.is_some() {
                (Method::PUT, "", "compatibility")
            } else {
                (Method::GET, "?defaultToGlobal=true", "compatibilityLevel")
            };
            let body = level.map(|it| json!({"compatibility": it.to_uppercase()}));
            let found = call(client, method, &format!("/config{suffix}{query}"), body).await?;
            let level = found[field].as_str().map_or(Cell::Unknown, Cell::from);
            let row = vec![subject.map_or(Cell::Unknown, Cell::Text), level];
            table(context, &["subject", "level"], vec![row])
        }
        SchemaCommand::Delete { subjects, schema_version, erase } => {
            let mut outcomes = Outcomes::default();
            for subject in &subjects {
                let result = delete(client, subject, schema_version.as_deref(), erase).await;
                outcomes.report(context, subject, result.map_err(|error| named(subject, &error)));
            }
            outcomes.finish()
        }
    }
}

async fn list(
    client: &Client,
    subjects: &[String],
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let mut outcomes = Outcomes::default();
    let mut wanted: Vec<(String, String)> = Vec::new();
    if subjects.is_empty() {
        let all = call(client, Method::GET, "/subjects", None).await?;
        let names = items(&all).iter().filter_map(Value::as_str);
        wanted.extend(names.map(|name| (name.to_owned(), "latest".to_owned())));
    }
    for subject in subjects {
        match call(client, Method::GET, &versions(subject, None), None).await {
            Ok(all) => {
                wanted.extend(items(&all).iter().map(|it| (subject.clone(), it.to_string())))
            }
            Err(error) => outcomes.check(context, subject, Err(named(subject, &error))),
        }
    }
    let mut rows = Vec::new();
    for (subject, version) in &wanted {
        match call(client, Method::GET, &versions(subject, Some(version)), None).await {
            Ok(found) => rows.push(vec![
                Cell::from(subject.as_str()),
                number(found["version"].as_i64()),
                number(found["id"].as_i64()),
                Cell::from(found["schemaType"].as_str().unwrap_or("AVRO")),
            ]),
            Err(error) => outcomes.check(context, subject, Err(named(subject, &error))),
        }
    }
    table(context, &["subject", "version", "id", "type"], rows)?;
    outcomes.finish()
}

async fn create(
    client: &Client,
    file: SchemaFile,
    force: bool,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let body = file.body(context.env.files())?;
    if !force {
        let refused = |reason: String| {
            Error::Refused(format!("nothing was registered: {reason}; --force registers it anyway"))
        };
        let found = breaks(client, &file.subject, &body, context).await;
        let found = found.map_err(|error| match error {
            schema_impact::Error::Jobs { .. } => refused(printable(&error.to_string())),
            _ => Error::Refused(printable(&error.to_string())),
        })?;
        for one in &found {
            context.terminal.print_error(printable(&one.to_string()));
        }
        if !found.is_empty() {
            return Err(refused(
                "change or delete these jobs first, or keep their fields".to_owned(),
            ));
        }
    }
    let created = call(client, Method::POST, &versions(&file.subject, None), Some(body)).await?;
    let row = vec![Cell::Text(file.subject), number(created["id"].as_i64())];
    table(context, &["subject", "id"], vec![row])
}

async fn breaks(
    client: &Client,
    subject: &str,
    body: &Value,
    context: &mut Context<'_>,
) -> Result<Vec<Break>, schema_impact::Error> {
    Box::pin(schema_impact::check(client, &context.admin, subject, body)).await
}

async fn check(
    client: &Client,
    file: &SchemaFile,
    version: Option<&str>,
    context: &mut Context<'_>,
) -> Result<(), Error> {
    let body = file.body(context.env.files())?;
    let path = format!("/compatibility{}?verbose=true", versions(&file.subject, version));
    let mut found = call(client, Method::POST, &path, Some(body.clone())).await?;
    let is_compatible = found["is_compatible"].as_bool() == Some(true);
    let broken = match breaks(client, &file.subject, &body, context).await {
        Ok(broken) => broken,
        // The verdict does not depend on the jobs.
        Err(_) if !is_compatible => Vec::new(),
        Err(error) => return Err(Error::Refused(printable(&error.to_string()))),
    };
    // The registry calls any first version compatible, also that of a misspelled subject.
    let is_first = is_compatible && !has_version(client, &file.subject).await?;
    if context.format == Format::Json {
        if let Some(members) = found.as_object_mut() {
            members.insert("breaks".to_owned(), json!(broken));
            members.insert("is_first_version".to_owned(), json!(is_first));
        }
        context.terminal.print(format!("{found:#}"))?;
    } else {
        context.terminal.print(verdict(is_compatible, is_first, &broken))?;
        for message in items(&found["messages"]).iter().filter_map(Value::as_str) {
            context.terminal.print(format!("  {}", printable(message)))?;
        }
        for one in &broken {
            context.terminal.print(format!("  {}", printable(&one.to_string())))?;
        }
    }
    if is_compatible && broken.is_empty() { Ok(()) } else { Err(Error::Ended(1)) }
}

async fn has_version(client: &Client, subject: &str) -> Result<bool, Error> {
    match Box::pin(client.version(subject, "latest")).await {
        Ok(_) => Ok(true),
        Err(error) if error.status() == Some(404) => Ok(false),
        Err(error) => {
            Err(Error::Refused(format!("Schema Registry: {}", printable(&error.to_string()))))
        }
    }
}

fn verdict(is_compatible: bool, is_first: bool, broken: &[Break]) -> &'static str {
    if !is_compatible {
        "incompatible"
    } else if !broken.is_empty() {
        "breaks jobs"
    } else if is_first {
        "the subject has no version yet"
    } else {
        "compatible"
    }
}

async fn delete(
    client: &Client,
    subject: &str,
    version: Option<&str>,
    erase: bool,
) -> Result<String, Error> {
    let (path, what) = match version {
        Some(only) => (versions(subject, version), format!("version {only} of {subject}")),
        None => (format!("/subjects/{}", encode(subject)), subject.to_owned()),
    };
    call(client, Method::DELETE, &format!("{path}?permanent={erase}"), None).await?;
    Ok(format!("{} {what}", if erase { "erased" } else { "deleted" }))
}

#[cfg(test)]
mod tests {
    use super::verdict;

    #[test]
    fn a_first_version_is_not_called_compatible() {
        assert_eq!(verdict(true, true, &[]), "the subject has no version yet");
        assert_eq!(verdict(true, false, &[]), "compatible");
        assert_eq!(verdict(false, false, &[]), "incompatible");
    }
}
