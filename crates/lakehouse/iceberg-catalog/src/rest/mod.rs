//! The client of a foreign REST catalog.

mod login;
mod session;

use std::sync::Arc;

use client_core::Cluster;
use config::IcebergConfig;
use iceberg::{Commit, TableMetadata};
use serde_json::json;
use web::Method;
use web::client::ClientResponse;
use web::url::encode;

use self::session::{Session, failure, json_of};
use crate::catalog_topic::CatalogTopic;
use crate::name::random_uuid;
use crate::{Call, Catalog, CommitError, Error, NewTable, Source, Table, TableName, Warehouse};

pub struct RestCatalog {
    session: Session,
    warehouse: Warehouse,
    /// Only identifies the cluster.
    topic: CatalogTopic,
}

fn namespace_path(name: &TableName) -> String {
    format!("/namespaces/{}", encode(&name.namespace))
}

fn table_path(name: &TableName) -> String {
    format!("{}/tables/{}", namespace_path(name), encode(&name.name))
}

fn table_of(action: &str, response: &ClientResponse) -> Result<Table, Error> {
    let body = json_of(action, response)?;
    Ok(Table {
        metadata: Arc::new(TableMetadata::from_json(&body["metadata"])?),
        metadata_location: body["metadata-location"].as_str().unwrap_or_default().to_owned(),
    })
}

impl RestCatalog {
    /// Sends no request yet.
    ///
    /// # Errors
    /// The settings `iceberg.catalog.*` are not valid.
    pub fn new(
        cluster: &Cluster,
        config: &IcebergConfig,
        warehouse: Warehouse,
    ) -> Result<Self, Error> {
        let session = Session::new(cluster.env(), config).map_err(Error::Rejected)?;
        Ok(Self { session, warehouse, topic: CatalogTopic::new(cluster) })
    }

    async fn get(&self, name: &TableName, query: &str) -> Result<Option<Table>, Error> {
        self.topic.identify().await?;
        let response = self.session.call(Method::GET, &(table_path(name) + query), None).await?;
        (response.status != 404)
            .then(|| table_of(&format!("load table {name}"), &response))
            .transpose()
    }

    async fn create_namespace(&self, name: &TableName) -> Result<(), Error> {
        // A user who may create tables need not be allowed to read or create namespaces.
        let mut response = self.session.call(Method::GET, &namespace_path(name), None).await?;
        if response.status == 403 {
            return Ok(());
        }
        if response.status == 404 {
            let body = json!({"namespace": [name.namespace], "properties": {}});
            response = self.session.call(Method::POST, "/namespaces", Some(body)).await?;
        }
        if response.is_success() || response.status == 409 {
            return Ok(());
        }
        Err(failure(&format!("create namespace {}", name.namespace), &response))
    }

    async fn post(&self, name: &TableName, commit: &Commit) -> Result<Table, CommitError> {
        let mut body = json!(commit);
        body["identifier"] = json!({"namespace": [name.namespace], "name": name.name});
        let response = self.session.call(Method::POST, &table_path(name), Some(body)).await?;
        table_of(&format!("commit to table {name}"), &response).map_err(|error| {
            match response.status {
                404 | 409 => CommitError::Conflict(error.to_string()),
                ..400 => CommitError::Unknown(error.to_string()),
                _ => error.into(),
            }
        })
    }
}

impl Catalog for RestCatalog {
    fn load<'a>(&'a self, name: &'a TableName) -> Call<'a, Option<Table>> {
        Box::pin(self.get(name, ""))
    }

    fn create<'a>(&'a self, name: &'a TableName, new: &'a NewTable) -> Call<'a, Table> {
        Box::pin(async move {
            let mut properties = new.all_properties(&self.topic.create().await?);
            properties.insert("format-version".to_owned(), "2".to_owned());
            // Maintenance deletes only the files that Ottla has named.
            properties
                .insert("write.metadata.delete-after-commit.enabled".to_owned(), "true".to_owned());
            self.create_namespace(name).await?;
            let mut body = json!({
                "name": name.name,
                "schema": new.schema,
                "partition-spec": new.spec,
                "stage-create": false,
                "properties": properties,
            });
            if let Some(location) =
                self.warehouse.location(&name.directory(&random_uuid(&self.session.env)))
            {
                body["location"] = location.into();
            }
            let path = namespace_path(name) + "/tables";
            let response = self.session.call(Method::POST, &path, Some(body)).await?;
            if response.status == 409 {
                return Err(Error::Exists(name.clone()));
            }
            table_of(&format!("create table {name}"), &response)
        })
    }

    /// The protocol has no requirement on properties, so the writer is checked before and after. A
    /// commit that races with a takeover may get through, but is not reported as a success.
    fn commit<'a>(
        &'a self,
        name: &'a TableName,
        commit: &'a Commit,
    ) -> Call<'a, Table, CommitError> {
        Box::pin(async move {
            let before = self.get(name, "?snapshots=refs").await?;
            before
                .ok_or_else(|| CommitError::dropped(name))?
                .check_cluster(name, &self.cluster())?;
            let table = self.post(name, commit).await?;
            let checked = table.check_cluster(name, &self.cluster());
            checked.map(|()| table).map_err(|error| CommitError::Unknown(error.to_string()))
        })
    }

    fn take_over<'a>(&'a self, name: &'a TableName, source: &'a Source) -> Call<'a, Table> {
        Box::pin(async move {
            let cluster = self.topic.create().await?;
            let table = self.load(name).await?.ok_or_else(|| CommitError::dropped(name))?;
            let commit = table.take_over(name, source, &cluster)?;
            Ok(if commit.is_empty() { table } else { self.post(name, &commit).await? })
        })
    }

    fn drop_table<'a>(&'a self, name: &'a TableName, purge: bool) -> Call<'a, bool> {
        Box::pin(async move {
            let Some(table) = self.load(name).await? else { return Ok(false) };
            table.check_cluster(name, &self.cluster())?;
            let path = format!("{}?purgeRequested={purge}", table_path(name));
            let response = self.session.call(Method::DELETE, &path, None).await?;
            if response.is_success() || response.status == 404 {
                return Ok(true);
            }
            Err(failure(&format!("drop table {name}"), &response))
        })
    }

    fn cluster(&self) -> String {
        self.topic.identity()
    }

    fn list(&self) -> Call<'_, Vec<(TableName, String)>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}
