//! The way of a record between a connector and its topic: transforms and converters.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use connector::debezium::Envelope;
use connector::{Data, Header, Original, Record, SettingError, Settings};
use convert::{Converter, Error as ConvertError, Part, Predicate, Side, Transform};
use schema::framing::{Frame, SchemaId};
use schema_client::{ParsedSchema, Part as SchemaPart, RequestError};

use super::errors::{Cause, Failure, Stage};
use super::keys::KeySchemas;
use super::last_headers::LastHeaders;
use super::read_rules::{Reader, SinkRules};
use super::schema_ids::{SchemaIds, Stale, is_unknown};
use super::versions::SubjectVersions;
use crate::catalogue::Catalogue;
use crate::connector_settings::{PREDICATES, TRANSFORMS};
use crate::missing_class::Kind as ClassKind;
use crate::registry::Registry;
use crate::settings;

/// A converter asks the registry at most as often for one record.
const REGISTRY_REQUESTS_MAX: usize = 100;
/// The transforms that recognize a change event by the name of its schema, as their originals do.
const EVENT_TRANSFORMS: [&str; 4] = [
    "ExtractNewRecordState",
    "ExtractNewDocumentState",
    "EventRouter",
    "AddOpFieldForDebeziumRecord",
];

/// All transforms and converters of a task.
pub(crate) struct Pipeline {
    steps: Vec<Step>,
    pub(super) key: Conversion,
    pub(super) value: Conversion,
    header: Conversion,
    last: LastHeaders,
    /// Set once a transform has had no effect on a record that it is meant for.
    pub(super) warning: Option<String>,
    pub(super) keys: KeySchemas,
}

struct Step {
    /// With the end that says which part it changes.
    class: String,
    transform: Box<dyn Transform>,
    needs_event_schema: bool,
    /// Whether the transform applies where the predicate does not.
    predicate: Option<(Box<dyn Predicate>, bool)>,
}

/// A converter with the registry that it may need.
pub(crate) struct Conversion {
    class: &'static str,
    stage: Stage,
    converter: Box<dyn Converter>,
    registry: Result<Registry, String>,
    ids: SchemaIds,
    /// The written schemas that have rules.
    rules: HashMap<SchemaId, Arc<ParsedSchema>>,
    read_rules: SinkRules,
    versions: Option<SubjectVersions>,
    is_copy: bool,
}

/// A record as a producer takes it.
pub(crate) struct Written {
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<records::Header>,
}

impl Pipeline {
    /// Makes what a connector's settings ask for.
    ///
    /// # Errors
    /// For the first of them that is wrong.
    pub(crate) fn new(
        catalogue: &Catalogue,
        (worker, connector): (&settings::WorkerSettings, &Settings),
        env: &env::Env,
    ) -> Result<Self, SettingError> {
        let side = |setting, side, stage| {
            Conversion::new(catalogue, (worker, connector), (setting, side, stage), env)
        };
        Ok(Pipeline {
            steps: steps(catalogue, worker, connector)?,
            key: side(&settings::KEY_CONVERTER, Side::Key, Stage::KeyConverter)?,
            value: side(&settings::VALUE_CONVERTER, Side::Value, Stage::ValueConverter)?,
            header: side(&settings::HEADER_CONVERTER, Side::Header, Stage::HeaderConverter)?,
            last: LastHeaders::default(),
            warning: None,
            keys: KeySchemas::default(),
        })
    }

    /// Checks that the converters suit a sink.
    pub(crate) fn check_reads(&self) -> Result<(), SettingError> {
        let sides = [("key.converter", &self.key), ("value.converter", &self.value)];
        match sides.into_iter().find(|(_, side)| !side.converter.can_read()) {
            Some((name, side)) => {
                Err(SettingError::new(name, format!("{} is only supported in sources", side.class)))
            }
            None => Ok(()),
        }
    }

    pub(super) fn has_transforms(&self) -> bool {
        !self.steps.is_empty()
    }

    /// Applies the transforms; `None` if one of them drops the record.
    pub(crate) fn transform(
        &mut self,
        mut record: Record,
        offset: Option<i64>,
    ) -> Result<Option<Record>, Failure> {
        for step in &mut self.steps {
            let failure = |error: convert::TransformError| Failure {
                stage: Stage::Transformation,
                class: step.class.clone().into(),
                exception: "org.apache.kafka.connect.errors.DataException",
                message: error.0,
                cause: Cause::Record,
            };
            if let Some((predicate, negate)) = &mut step.predicate
                && predicate.test(&record).map_err(failure)? == *negate
            {
                continue;
            }
            if step.needs_event_schema
                && record.value.schema.is_none()
                && self.warning.is_none()
                && Envelope::by_fields(&record.value).is_some()
            {
                self.warning = Some(format!(
                    "{} leaves change events without a schema unchanged; apply it in the source \
                     connector, or use converters with schemas",
                    step.class
                ));
            }
            let changed = step.transform.apply(record, offset).map_err(failure)?;
            match changed {
                Some(changed) => record = changed,
                None => return Ok(None),
            }
        }
        Ok(Some(record))
    }

    /// Transforms the example of a table, unless rows may get another topic or share a key.
    pub(super) fn transform_in_place(&mut self, example: &Record) -> Option<Record> {
        let has_one_column = example.key.schema.as_ref().is_some_and(|it| it.fields().len() == 1);
        let keeps_key = |class: &str| {
            !class.ends_with("Key") || (has_one_column && class.ends_with(".ExtractField$Key"))
        };
        if self.steps.iter().any(|it| it.class.ends_with("Router") || !keeps_key(&it.class)) {
            return None;
        }
        // A made-up value may fail a transform that accepts the real ones.
        let changed = self.transform(example.clone(), None).ok()??;
        (changed.topic == example.topic).then_some(changed)
    }

    /// Lets a database's migrations change the subjects. An outbox has the application's schemas.
    pub(super) fn follow_database(&mut self) {
        let is_outbox = self.steps.iter().any(|it| it.class.ends_with("EventRouter"));
        for registry in self.key.registry.iter_mut().chain(&mut self.value.registry) {
            registry.follows_database = !is_outbox;
        }
    }

    /// Converts a record for its topic.
    pub(crate) async fn write(&mut self, record: &Record) -> Result<Written, Failure> {
        let mut headers = Vec::with_capacity(record.headers.len());
        self.last.begin(&record.topic);
        for (at, header) in record.headers.iter().enumerate() {
            if let Some(written) = self.last.get(at, header) {
                headers.push(written.clone());
                continue;
            }
            let value = self.header.write(&record.topic, &header.data).await?;
            let key = self.last.key(at, &header.name);
            let written = records::Header { key, value };
            self.last.set(at, header, &written);
            headers.push(written);
        }
        let key = self.keys.stable(&record.topic, &record.key);
        Ok(Written {
            key: self.key.write(&record.topic, key.as_ref().unwrap_or(&record.key)).await?,
            value: self.value.write(&record.topic, &record.value).await?,
            headers,
        })
    }

    /// Converts a record for a sink.
    pub(crate) async fn read(
        &mut self,
        topic: &Arc<str>,
        (partition, timestamp): (i32, i64),
        original: &Original,
    ) -> Result<Record, Failure> {
        let record = self.read_as(Reader::Sink, topic, partition, original).await?;
        Ok(Record { timestamp: Some(timestamp).filter(|timestamp| *timestamp >= 0), ..record })
    }

    /// Converts a record that this source has written. The result has no timestamp.
    pub(super) async fn read_own(
        &mut self,
        topic: &Arc<str>,
        partition: i32,
        original: &Original,
    ) -> Result<Record, Failure> {
        self.read_as(Reader::Source, topic, partition, original).await
    }

    async fn read_as(
        &mut self,
        reader: Reader,
        topic: &Arc<str>,
        partition: i32,
        original: &Original,
    ) -> Result<Record, Failure> {
        let mut headers = Vec::with_capacity(original.headers.len());
        self.last.begin(topic);
        for (at, (name, value)) in original.headers.iter().enumerate() {
            let data = match self.last.data(at, value.as_deref()) {
                Some(data) => data.clone(),
                None => {
                    let data = self.header.read_as(reader, topic, value.as_ref(), None).await?;
                    self.last.set_data(at, value.as_deref(), &data);
                    data
                }
            };
            headers.push(Header { name: Arc::clone(name), data });
        }
        let schema_id = |part: SchemaPart| {
            original.headers.iter().rfind(|(name, _)| &**name == part.header())?.1.as_deref()
        };
        Ok(Record {
            topic: Arc::clone(topic),
            partition: Some(partition),
            key: self
                .key
                .read_as(reader, topic, original.key.as_ref(), schema_id(SchemaPart::Key))
                .await?,
            value: self
                .value
                .read_as(reader, topic, original.value.as_ref(), schema_id(SchemaPart::Value))
                .await?,
            headers,
            timestamp: None,
        })
    }
}

fn steps(
    catalogue: &Catalogue,
    worker: &settings::WorkerSettings,
    connector: &Settings,
) -> Result<Vec<Step>, SettingError> {
    let predicates = connector.list(&PREDICATES)?;
    let mut steps = Vec::new();
    for alias in connector.list(&TRANSFORMS)? {
        let prefix = format!("transforms.{alias}.");
        let own = connector.below(&prefix);
        let setting = format!("{prefix}type");
        let class = own.given("type").unwrap_or_default().trim();
        let (plugin, part): (_, Part) = catalogue.transform(class).ok_or_else(|| {
            SettingError::new(&setting, ClassKind::Transform.unknown(class, worker))
        })?;
        let named = |error: SettingError| error.below(&prefix);
        let negate =
            own.given("negate").is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
        let predicate = match own.given("predicate").map(str::trim) {
            None | Some("") => None,
            Some(name) if !predicates.contains(&name) => {
                let reason = format!("{name} is not in \"predicates\"");
                return Err(SettingError::new(format!("{prefix}predicate"), reason));
            }
            Some(name) => {
                let prefix = format!("predicates.{name}.");
                let own = connector.below(&prefix);
                let class = own.given("type").unwrap_or_default().trim();
                let plugin = catalogue.predicate(class).ok_or_else(|| {
                    let reason = ClassKind::Predicate.unknown(class, worker);
                    SettingError::new(format!("{prefix}type"), reason)
                })?;
                let made = (plugin.make)(&own);
                let named = |error: SettingError| error.below(&prefix);
                Some((made.map_err(named)?, negate))
            }
        };
        let transform = (plugin.make)(&own, part).map_err(named)?;
        let end = match part {
            Part::Key => "$Key",
            Part::Value => "$Value",
            Part::Whole => "",
        };
        let needs_event_schema = EVENT_TRANSFORMS.iter().any(|name| plugin.class.ends_with(name));
        steps.push(Step {
            class: format!("{}{end}", plugin.class),
            transform,
            needs_event_schema,
            predicate,
        });
    }
    Ok(steps)
}

impl Conversion {
    /// The connector's converter with the settings that the connector gives it, or the worker's.
    pub(crate) fn new(
        catalogue: &Catalogue,
        (worker, connector): (&settings::WorkerSettings, &Settings),
        (setting, side, stage): (&connector::Setting, Side, Stage),
        env: &env::Env,
    ) -> Result<Self, SettingError> {
        let source = if connector.given(setting.name).is_some() { connector } else { &worker.all };
        let class = source.required(setting)?;
        let plugin = catalogue.converter(class).ok_or_else(|| {
            SettingError::new(setting.name, ClassKind::Converter.unknown(class, worker))
        })?;
        let prefix = format!("{}.", setting.name);
        let own = source.below(&prefix);
        let named = |error: SettingError| error.below(&prefix);
        Ok(Conversion {
            class: plugin.class,
            stage,
            converter: (plugin.make)(&own, side).map_err(named)?,
            registry: Registry::new(env, (connector, &convert::registry_settings(&own)), worker),
            ids: SchemaIds::new(env),
            rules: HashMap::new(),
            read_rules: SinkRules::new(env),
            is_copy: connector.given(crate::copy::COPY).is_some(),
            versions: SubjectVersions::for_connector(connector).filter(|_| side == Side::Value),
        })
    }

    pub(crate) async fn write(
        &mut self,
        topic: &str,
        data: &Data,
    ) -> Result<Option<Bytes>, Failure> {
        if let Some(stale) = self.stale_id().await {
            return Err(self.stale_failure(&stale));
        }
        for _ in 0..REGISTRY_REQUESTS_MAX {
            match self.converter.write(topic, data) {
                Err(ConvertError::Missing(request)) => self.ask(topic, *request).await?,
                Ok(Some(bytes)) if !self.rules.is_empty() => {
                    return self.apply_rules(bytes).map(Some);
                }
                other => return other.map_err(|error| self.failure(error.to_string())),
            }
        }
        Err(self.failure(
            "the converter made too many Schema Registry requests for one record".to_owned(),
        ))
    }

    /// The converter itself, unless a schema has rules for writers.
    pub(super) fn plain(&mut self) -> Option<&mut dyn Converter> {
        if self.rules.is_empty() { Some(&mut *self.converter) } else { None }
    }

    /// Whether the values with the schema of one that was just read have no rules for readers.
    pub(super) fn reads_as_stored(&self, topic: &str, value: &[u8]) -> bool {
        self.read_rules.has_none(topic, value)
    }

    fn apply_rules(&self, bytes: Bytes) -> Result<Bytes, Failure> {
        let schema = Frame::read(&bytes, None).and_then(|frame| self.rules.get(&frame.id));
        let Some(schema) = schema else { return Ok(bytes) };
        let changed =
            schema.apply_rules(&bytes).map_err(|error| self.failure(error.to_string()))?;
        Ok(changed.map_or(bytes, Bytes::from))
    }

    pub(crate) async fn read(
        &mut self,
        topic: &str,
        bytes: Option<&Bytes>,
        schema_id: Option<&[u8]>,
    ) -> Result<Data, Failure> {
        self.read_as(Reader::Sink, topic, bytes, schema_id).await
    }

    async fn read_as(
        &mut self,
        reader: Reader,
        topic: &str,
        bytes: Option<&Bytes>,
        schema_id: Option<&[u8]>,
    ) -> Result<Data, Failure> {
        // The cache still has the right schema for a deleted ID.
        if let Some(stale @ Stale::Replaced(_)) = self.stale_id().await {
            return Err(self.stale_failure(&stale));
        }
        for _ in 0..REGISTRY_REQUESTS_MAX {
            let changed = match bytes.filter(|_| reader == Reader::Sink) {
                Some(bytes) => self.changed_by_rules(topic, bytes, schema_id).await?,
                None => None,
            };
            match self.converter.read_with_header(topic, changed.as_ref().or(bytes), schema_id) {
                Err(ConvertError::Missing(request)) => self.ask(topic, *request).await?,
                Err(error) => return Err(self.failure(error.to_string())),
                Ok(mut data) => {
                    let Some(frame) = bytes.and_then(|it| Frame::read(it, schema_id)) else {
                        return Ok(data);
                    };
                    if let Some(versions) = &mut self.versions {
                        versions.apply(topic, frame.id, &mut data);
                    }
                    return Ok(data);
                }
            }
        }
        Err(self.failure(
            "the converter made too many Schema Registry requests for one record".to_owned(),
        ))
    }

    async fn changed_by_rules(
        &mut self,
        topic: &str,
        bytes: &[u8],
        schema_id: Option<&[u8]>,
    ) -> Result<Option<Bytes>, Failure> {
        let part = match self.stage {
            // A number can look like a schema ID.
            _ if self.class.ends_with(".LongConverter") => return Ok(None),
            Stage::KeyConverter => SchemaPart::Key,
            Stage::ValueConverter => SchemaPart::Value,
            _ => return Ok(None),
        };
        let Ok(registry) = &self.registry else { return Ok(None) };
        let changed = self.read_rules.apply(registry, topic, part, bytes, schema_id).await;
        changed.map_err(|(cause, message)| Failure { cause, ..self.failure(message) })
    }

    async fn stale_id(&mut self) -> Option<Stale> {
        let registry = self.registry.as_ref().ok().filter(|_| self.ids.is_due())?;
        Box::pin(self.ids.check_next(registry)).await
    }

    fn stale_failure(&self, stale: &Stale) -> Failure {
        let what = match stale {
            Stale::Deleted(id) => format!("no longer has schema ID {id}"),
            Stale::Replaced(id) => format!("now has another schema with ID {id}"),
        };
        let message = format!(
            "Schema Registry {what}, so records with that ID cannot be read as they were written. \
             Restore the schema, or restart the task to use the registry as it is"
        );
        Failure { cause: Cause::Other, ..self.failure(message) }
    }

    async fn ask(&mut self, topic: &str, request: convert::SchemaRequest) -> Result<(), Failure> {
        let invalid =
            |error: &String| Failure { cause: Cause::Other, ..self.failure(error.clone()) };
        let registry = self.registry.as_ref().map_err(invalid)?;
        let is_by_id = matches!(request, convert::SchemaRequest::Schema { .. });
        let written = match &request {
            convert::SchemaRequest::Id { subject, schema, .. } => {
                Some((subject.clone(), schema.clone()))
            }
            _ => None,
        };
        let answered = async {
            let (answer, rules) = registry.answer(request).await?;
            if let Some(schema) = rules {
                self.rules.insert(SchemaId::Id(answer.id), schema);
            }
            if let Some(versions) = &mut self.versions
                && let convert::SchemaRequest::Schema { id, subject } = &answer.request
                && let Some(version) = registry.version(&answer).await?
            {
                versions.insert(subject.as_ref().map(|_| topic), *id, version);
            }
            Ok::<_, RequestError>(answer)
        };
        let answered = Box::pin(answered).await;
        match answered {
            Ok(answer) => {
                Box::pin(self.ids.add(registry, &answer)).await;
                self.read_rules.note_schema(topic);
                self.converter.learn(answer).map_err(|error| self.failure(error.to_string()))
            }
            Err(error) => {
                let message = format!("Schema Registry: {error}");
                let cause = match error.status() {
                    _ if error.is_retriable() => Cause::Unavailable,
                    Some(408 | 429) => Cause::Unavailable,
                    Some(404) if !is_unknown(&error) => Cause::Unavailable,
                    // The record has an unknown ID. A rejected schema is that of later records too.
                    Some(404 | 422) if is_by_id => Cause::Record,
                    // A copy parks the table, and reads it again.
                    Some(409) if self.is_copy => Cause::Record,
                    _ => Cause::Other,
                };
                let message = match written.filter(|_| error.status() == Some(409)) {
                    Some((subject, schema)) => explain_incompatible(&message, &subject, &schema),
                    None => message,
                };
                Err(Failure { cause, ..self.failure(message) })
            }
        }
    }

    fn failure(&self, message: String) -> Failure {
        let exception = "org.apache.kafka.connect.errors.DataException";
        Failure {
            stage: self.stage,
            class: self.class.into(),
            exception,
            message,
            cause: Cause::Record,
        }
    }
}

/// Replaces the schema text in the registry's message with the field's name and a remedy.
fn explain_incompatible(message: &str, subject: &str, schema: &str) -> String {
    let reasons = message.split(", {oldSchema").next().unwrap_or(message);
    let field = || {
        let path = reasons.split_once("path '")?.1.split('\'').next()?;
        let (parent, rest) = path.rsplit_once("/fields/")?;
        let pointer = format!("{parent}/fields/{}/name", rest.split('/').next()?);
        let schema: serde_json::Value = serde_json::from_str(schema).ok()?;
        Some(format!(" (field {})", schema.pointer(&pointer)?.as_str()?))
    };
    // Such a path may be in the old schema, and the reason names its field.
    let field = field().filter(|_| !reasons.contains("The field '")).unwrap_or_default();
    format!(
        "{reasons}{field}. To accept the schema, send {{\"compatibility\": \"NONE\"}} to PUT \
         /config/{subject} of Schema Registry, and restart the task"
    )
}

#[cfg(test)]
mod tests {
    use connector::{Kind, Schema, Value};

    use super::*;

    struct Contract;

    impl web::Handler for Contract {
        fn answer(&self, _: web::Request) -> web::Answering {
            let body = r#"{"id": 7, "schema": "\"long\"", "ruleSet": {"domainRules": [
                {"name": "few", "type": "CEL", "kind": "CONDITION", "expr": "message < 2"}]}}"#;
            web::ready(web::Response::text(200, body))
        }
    }

    #[test]
    fn a_violated_rule_is_the_fault_of_its_record() {
        let env = env::Env::sim(1);
        env.block_on(async {
            let mut value = avro(&env, Arc::new(Contract), &Settings::default());
            let data = |n| Data::new(Arc::new(Schema::new(Kind::Int64)), Value::Int64(n));
            assert!(value.write("t", &data(1)).await.is_ok());
            let failure = value.write("t", &data(2)).await.unwrap_err();
            assert!(matches!(failure.cause, Cause::Record) && failure.message.contains("'few'"));
        });
    }

    fn avro(env: &env::Env, registry: Arc<dyn web::Handler>, settings: &Settings) -> Conversion {
        let plugin = convert::ConverterPlugin::find("AvroConverter").expect("built in");
        Conversion {
            class: plugin.class,
            stage: Stage::ValueConverter,
            converter: (plugin.make)(&Settings::default(), Side::Value).expect("valid"),
            registry: Ok(Registry::of(schema_client::Client::in_process(env, registry))),
            ids: SchemaIds::new(env),
            rules: HashMap::new(),
            read_rules: SinkRules::new(env),
            is_copy: false,
            versions: SubjectVersions::for_connector(settings),
        }
    }

    struct OneSchema;

    impl web::Handler for OneSchema {
        fn answer(&self, request: web::Request) -> web::Answering {
            let body = if request.path.ends_with("/versions") {
                r#"[{"subject": "a-value", "version": 1}, {"subject": "b-value", "version": 2}]"#
            } else {
                r#"{"schema": "\"int\""}"#
            };
            Box::pin(async move { web::Response::new(200, "application/json", body.to_owned()) })
        }
    }

    #[test]
    fn a_sink_that_projects_records_gets_the_version_in_each_subject() {
        let env = env::Env::sim(1);
        let settings = Settings::from_iter([("schema.compatibility", "BACKWARD")]);
        env.block_on(async {
            let mut value = avro(&env, Arc::new(OneSchema), &settings);
            let bytes = Bytes::from_static(&[0, 0, 0, 0, 7, 2]);
            for (topic, version) in [("b", 2), ("a", 1), ("b", 2)] {
                let data = value.read(topic, Some(&bytes), None).await.expect("an int");
                assert_eq!(data.schema.expect("a schema").version, Some(version));
            }
        });
    }
}
