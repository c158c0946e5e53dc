//! The test of a connection, step by step.

use bytes::Bytes;
use connector::{Error, Report};
use connector_io::{Method, Unreachable};
use env::Env;

use crate::settings::Plan;
use crate::store::Store;

/// Looks whether objects could be written. It leaves nothing in the bucket.
pub(crate) async fn check(env: &Env, plan: &Plan) -> Report {
    let mut report = Report::default();
    let place = &plan.place;
    let mut store = match Store::new(env, place.clone(), plan.credentials.clone()) {
        Ok(store) => store,
        Err(error) => {
            report.bad("TLS", error.to_string());
            return report;
        }
    };
    match store.connect().await {
        Ok(()) => report.good("address", format!("{}:{} answers", place.host, place.port)),
        Err(error) => {
            let step = if matches!(error, Unreachable::Tls { .. }) { "TLS" } else { "address" };
            report.bad(step, error.to_string());
            report.skipped(&["credentials", "bucket", "write"]);
            return report;
        }
    }
    match &plan.credentials {
        Some(credentials) => report.good("credentials", format!("access key {}", credentials.key)),
        None => {
            let text = "none are in the settings, the variables AWS_… or ~/.aws/credentials; \
                        requests are not signed";
            report.warning("credentials", text);
        }
    }
    check_bucket(&mut store, plan, &mut report).await;
    report
}

async fn check_bucket(store: &mut Store, plan: &Plan, report: &mut Report) {
    // Beginning an object in parts needs the right to write, and shows nothing in the bucket.
    const NAME: &str = "ottla-connection-test";
    let bucket = &plan.place.bucket;
    match store.begin(NAME, &plan.headers).await {
        Ok(upload) => {
            _ = store.abort(NAME, &upload).await;
            report.good("bucket", format!("{bucket} is there"));
            report.good("write", "allowed");
        }
        Err(Error::Failed(reason) | Error::Retry(reason)) => {
            let listed = store.send(Method::HEAD, "", &[], &[], Bytes::new()).await;
            let exists = listed.is_ok_and(|answer| answer.is_success());
            if exists {
                report.good("bucket", format!("{bucket} is there"));
                report.bad("write", reason);
            } else {
                report.bad("bucket", reason);
                report.skipped(&["write"]);
            }
        }
        Err(error) => report.bad("bucket", error.to_string()),
    }
}
