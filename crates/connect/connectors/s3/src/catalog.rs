//! The connector classes: two vendors' settings for each of three stores.

use std::sync::LazyLock;

use connector::{Compat, Description, Effects, Setting, SettingError, Settings};
use object_storage::cloud::Host;

use crate::settings::{Config, aiven, azure, confluent, gcs, s3};

pub(crate) struct Class {
    pub(crate) description: Description,
    pub(crate) read: fn(&Settings, Host<'_>) -> Result<Config, SettingError>,
}

const CONFLUENT: Description = Description {
    class: "io.confluent.connect.s3.S3SinkConnector",
    title: "Amazon S3 sink (Confluent)",
    summary: "Writes records to objects as JSON, Avro, Parquet or raw bytes, each record exactly \
              once.",
    example: &[
        ("topics", "orders"),
        ("s3.bucket.name", "lake"),
        ("s3.region", "eu-central-1"),
        ("format.class", "io.confluent.connect.s3.format.json.JsonFormat"),
        ("s3.compression.type", "gzip"),
        ("flush.size", "10000"),
    ],
    tested_with: "MinIO 2025-01",
    effects: Effects::on(&[
        ("aws.s3.bucket.name", "s3"),
        ("azblob.container.name", "az"),
        ("azure.storage.container.name", "az"),
        ("gcs.bucket.name", "gs"),
        ("s3.bucket.name", "s3"),
    ]),
    ..Description::DEFAULT
};

const AIVEN: Description = Description {
    class: "io.aiven.kafka.connect.s3.AivenKafkaConnectS3SinkConnector",
    title: "Amazon S3 sink (Aiven)",
    summary: "Writes records to objects at each offset commit.",
    example: &[
        ("topics", "orders"),
        ("aws.s3.bucket.name", "lake"),
        ("aws.s3.region", "eu-central-1"),
        ("format.output.type", "jsonl"),
        ("file.compression.type", "zstd"),
    ],
    ..CONFLUENT
};

const CONFLUENT_GCS: Description = Description {
    class: "io.confluent.connect.gcs.GcsSinkConnector",
    title: "Google Cloud Storage sink (Confluent)",
    example: &[
        ("topics", "orders"),
        ("gcs.bucket.name", "lake"),
        ("gcs.credentials.path", "/etc/ottla/gcs-key.json"),
        ("format.class", "io.confluent.connect.gcs.format.json.JsonFormat"),
        ("flush.size", "10000"),
    ],
    tested_with: "not tested against a server",
    ..CONFLUENT
};

const AIVEN_GCS: Description = Description {
    class: "io.aiven.kafka.connect.gcs.GcsSinkConnector",
    title: "Google Cloud Storage sink (Aiven)",
    example: &[
        ("topics", "orders"),
        ("gcs.bucket.name", "lake"),
        ("gcs.credentials.path", "/etc/ottla/gcs-key.json"),
        ("format.output.type", "jsonl"),
    ],
    tested_with: CONFLUENT_GCS.tested_with,
    ..AIVEN
};

const CONFLUENT_AZURE: Description = Description {
    class: "io.confluent.connect.azure.blob.AzureBlobStorageSinkConnector",
    title: "Azure Blob Storage sink (Confluent)",
    example: &[
        ("topics", "orders"),
        ("azblob.account.name", "shop"),
        ("azblob.account.key", "c2VjcmV0"),
        ("azblob.container.name", "lake"),
        ("format.class", "io.confluent.connect.azure.blob.format.json.JsonFormat"),
        ("flush.size", "10000"),
    ],
    tested_with: "the emulator Azurite 3",
    ..CONFLUENT
};

const AIVEN_AZURE: Description = Description {
    class: "io.aiven.kafka.connect.azure.sink.AzureBlobSinkConnector",
    title: "Azure Blob Storage sink (Aiven)",
    example: &[
        ("topics", "orders"),
        ("azure.storage.connection.string", "AccountName=shop;AccountKey=c2VjcmV0"),
        ("azure.storage.container.name", "lake"),
        ("format.output.type", "jsonl"),
    ],
    tested_with: CONFLUENT_AZURE.tested_with,
    ..AIVEN
};

/// Runs once for each class, so the joined lists can be leaked.
fn with_settings(base: Description, settings: &[&[Setting]], compat: &[&[Compat]]) -> Description {
    let settings: &'static [Setting] = settings.concat().leak();
    // The classes without this setting commit their objects at each flush.
    let holding = settings.iter().map(|it| it.name).find(|it| *it == "rotate.schedule.interval.ms");
    let effects = Effects { holding, ..base.effects };
    Description { settings, compat: compat.concat().leak(), effects, ..base }
}

pub(crate) static CLASSES: LazyLock<[Class; 6]> = LazyLock::new(|| {
    let of_confluent = |description, settings: &[Setting], compat: &[Compat], read| Class {
        description: with_settings(
            description,
            &[settings, confluent::SETTINGS],
            &[compat, confluent::COMPAT],
        ),
        read,
    };
    let of_aiven = |description, settings: &[Setting], compat: &[Compat], read| Class {
        description: with_settings(
            description,
            &[settings, aiven::SETTINGS],
            &[compat, aiven::COMPAT],
        ),
        read,
    };
    [
        of_confluent(CONFLUENT, s3::CONFLUENT, s3::CONFLUENT_COMPAT, s3::confluent),
        of_aiven(AIVEN, s3::AIVEN, s3::AIVEN_COMPAT, s3::aiven),
        of_confluent(CONFLUENT_GCS, gcs::CONFLUENT, gcs::CONFLUENT_COMPAT, gcs::confluent),
        of_aiven(AIVEN_GCS, gcs::AIVEN, gcs::AIVEN_COMPAT, gcs::aiven),
        of_confluent(CONFLUENT_AZURE, azure::CONFLUENT, azure::CONFLUENT_COMPAT, azure::confluent),
        of_aiven(AIVEN_AZURE, azure::AIVEN, azure::AIVEN_COMPAT, azure::aiven),
    ]
});
