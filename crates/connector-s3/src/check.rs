//! The test of a connection, step by step.

use bytes::Bytes;
use connector::{Error, Report};
use connector_io::{Method, Unreachable};
use env::Env;

use crate::settings::Config;
use crate::store::Store;

/// Looks whether objects could be written. It leaves nothing in the bucket.
pub(crate) async fn check(env: &Env, config: &Config) -> Report {
    let mut report = Report::default();
    let location = &config.location;
    let mut store = match Store::new(env, location.clone(), config.credentials.clone()) {
        Ok(store) => store,
        Err(error) => {
            report.bad("TLS", error.to_string());
            return report;
        }
    };
    match store.connect().await {
        Ok(()) => {
            report.good("address", format!("connected to {}:{}", location.host, location.port))
        }
        Err(error) => {
            let step = if matches!(error, Unreachable::Tls { .. }) { "TLS" } else { "address" };
            report.bad(step, error.to_string());
            report.skipped(&["credentials", "bucket", "write"]);
            return report;
        }
    }
    match &config.credentials {
        Some(credentials) => report.good("credentials", format!("access key {}", credentials.key)),
        None => {
            let text = "no credentials found in the settings, the AWS_* environment variables or \
                        ~/.aws/credentials; requests are not signed";
            report.warning("credentials", text);
        }
    }
    check_bucket(&mut store, config, &mut report).await;
    report
}

async fn check_bucket(store: &mut Store, config: &Config, report: &mut Report) {
    // Beginning an object in parts needs the right to write, and shows nothing in the bucket.
    const NAME: &str = "ottla-connection-test";
    let bucket = &config.location.bucket;
    match store.begin(NAME, &config.headers).await {
        Ok(upload) => {
            _ = store.abort(NAME, &upload).await;
            report.good("bucket", format!("{bucket} exists"));
            report.good("write", "allowed");
        }
        Err(Error::Failed(reason) | Error::Retry(reason)) => {
            let listed = store.send(Method::HEAD, "", &[], &[], Bytes::new()).await;
            let exists = listed.is_ok_and(|response| response.is_success());
            if exists {
                report.good("bucket", format!("{bucket} exists"));
                report.bad("write", reason);
            } else {
                report.bad("bucket", reason);
                report.skipped(&["write"]);
            }
        }
        Err(error) => report.bad("bucket", error.to_string()),
    }
}
