//! The settings of Confluent's and Aiven's sinks that have no definition here.

use connector::Compat;

const NO_KERBEROS: &str = "Kerberos authentication is not implemented";
const NO_STREAMS: &str =
    "for data streams, use io.confluent.connect.elasticsearch.ElasticsearchSinkConnector";

pub(crate) const ELASTICSEARCH: &[Compat] = &[
    Compat::family("elastic.https.ssl.*"),
    Compat::rejected("kerberos.*", NO_KERBEROS),
    Compat::rejected("upsert.script", "scripts are not implemented"),
    Compat::rejected("topic.index.map", "use topic.to.external.resource.mapping"),
    Compat::harmless("auto.create.indices.at.start"),
    Compat::harmless("connection.timeout.ms"),
    Compat::harmless("flush.synchronously"),
    Compat::harmless("flush.timeout.ms"),
    Compat::harmless("linger.ms"),
    Compat::harmless("log.sensitive.data"),
    Compat::harmless("max.buffered.records"),
    Compat::harmless("max.connection.idle.time.ms"),
    Compat::harmless("max.external.resource.mappings"),
    Compat::harmless("max.in.flight.requests"),
    // Mapping types were removed from Elasticsearch, but most configs still name one.
    Compat::harmless("type.name"),
];

pub(crate) const OPENSEARCH: &[Compat] = &[
    Compat::family("connection.ssl.*"),
    Compat::family("ssl.*"),
    Compat::rejected("aws.*", "AWS request signing (SigV4) is not implemented"),
    Compat::rejected(
        "*trust.all.certificates",
        "name the CA in connection.ssl.truststore.location",
    )
    .unless(&["false"]),
    Compat::rejected("data.stream.enabled", NO_STREAMS).unless(&["false"]),
    Compat::rejected("routing.type", "custom routing is not implemented").unless(&["none"]),
    // These have an effect only together with one of the settings above.
    Compat::harmless("data.stream*"),
    Compat::harmless("routing.type.record.value.path"),
    Compat::harmless("connection.timeout.ms"),
    Compat::harmless("flush.timeout.ms"),
    Compat::harmless("linger.ms"),
    Compat::harmless("max.buffered.records"),
    Compat::harmless("max.in.flight.requests"),
    Compat::harmless("type.name"),
];
