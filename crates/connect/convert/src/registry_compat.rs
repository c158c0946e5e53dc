//! The settings of Confluent's converters that have no definition here.

use connector::Compat;

const OFF: &[&str] = &["false"];

/// For the Avro, JSON Schema and Protobuf converters. What one of them defines is not affected.
pub(crate) const REGISTRY: &[Compat] = &[
    Compat::family("*basic.auth.user.info"),
    Compat::family("schema.registry.ssl.*"),
    Compat::rejected("*basic.auth.credentials.source", "use USER_INFO or URL")
        .unless(&["USER_INFO", "URL"]),
    Compat::rejected("*bearer.auth.*", "use basic authentication or a client certificate"),
    Compat::rejected("*proxy.host", "Schema Registry is reached without a proxy"),
    Compat::rejected("request.header.*", "custom request headers are not implemented"),
    Compat::rejected(
        "rule.*",
        "data contract rules and field-level encryption are not implemented",
    ),
    Compat::rejected("use.latest.*", "records are written with the schema of their data")
        .unless(OFF),
    Compat::rejected("use.schema.id", "records are written with the schema of their data")
        .unless(&["-1"]),
    Compat::rejected("use.schema.guid", "records are written with the schema of their data"),
    Compat::rejected("context.name.strategy", "put the context into schema.registry.url")
        .unless(&["io.confluent.kafka.serializers.context.NullContextNameStrategy"]),
    Compat::rejected("*.schema.id.serializer", "the schema ID is written before the payload")
        .unless(&["io.confluent.kafka.serializers.schema.id.PrefixSchemaIdSerializer"]),
    Compat::rejected("schema.format", "schemas are registered as text"),
    Compat::rejected("json.fail.invalid.schema", "records are not validated here").unless(OFF),
    Compat::rejected("json.indent.output", "JSON is written compactly").unless(OFF),
    Compat::rejected("allow.optional.map.keys", "optional map keys are not implemented")
        .unless(OFF),
    Compat::rejected("discard.type.doc.default", "it is not implemented for Avro").unless(OFF),
    Compat::rejected("flatten.singleton.unions", "it is not implemented for Avro").unless(OFF),
    Compat::rejected("generalized.sum.type.support", "it is not implemented for Avro").unless(OFF),
    Compat::rejected("connect.meta.data", "Connect metadata is always kept").unless(&["true"]),
    Compat::harmless("*.schema.id.deserializer"),
    Compat::harmless("*cache.*"),
    Compat::harmless("*proxy.port"),
    Compat::harmless("avro.remove.java.properties"),
    Compat::harmless("http.*.timeout.ms"),
    Compat::harmless("id.compatibility.strict"),
    Compat::harmless("latest.compatibility.strict"),
    Compat::harmless("max.retries"),
    Compat::harmless("max.schemas.per.subject"),
    Compat::harmless("propagate.schema.tags"),
    Compat::harmless("reference.subject.name.strategy"),
    Compat::harmless("retries.*"),
    Compat::harmless("schema.registry.url.randomize"),
    Compat::harmless("skip.known.types"),
];
