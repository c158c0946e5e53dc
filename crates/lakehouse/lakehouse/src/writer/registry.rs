//! Looks up the schemas that the mapper asks for.

use iceberg_rows::{SchemaRequest, SchemaResponse, SchemaType};
use schema_client::RequestError;

use super::Job;
use crate::error::Error;

/// Returns `None` only if the registry has no such schema, since that makes a bad record.
pub(super) async fn look_up(
    job: &Job,
    request: &SchemaRequest,
) -> Result<Option<SchemaResponse>, Error> {
    let Some(client) = (job.shared.registries)(&job.settings).map_err(Error::Retry)? else {
        return match request {
            SchemaRequest::Latest { .. } => Ok(None),
            _ => Err(Error::Stop(
                "the records have schema IDs, but this node has no Schema Registry; set \
                 schema.registry.listeners or confluent.schema.registry.url"
                    .to_owned(),
            )),
        };
    };
    let failed = |error: RequestError| Error::Retry(format!("Schema Registry: {error}"));
    let found = match request {
        SchemaRequest::Schema { id, subject } => client.schema(*id, subject.as_deref()).await,
        SchemaRequest::Latest { subject } | SchemaRequest::Id { subject, .. } => {
            client.version(subject, "latest").await
        }
    };
    let found = match found {
        Err(error) if error.status() == Some(404) => return Ok(None),
        found => found.map_err(failed)?,
    };
    let references = client.references(&found).await.map_err(failed)?;
    let named = [SchemaType::Json, SchemaType::Protobuf]
        .into_iter()
        .find(|it| found.schema_type.as_deref() == Some(it.name()));
    let schema_type = named.unwrap_or(SchemaType::Avro);
    Ok(Some(SchemaResponse {
        request: request.clone(),
        id: found.id,
        schema_type,
        schema: found.schema,
        references,
    }))
}
