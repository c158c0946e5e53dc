//! Tasks against a simulated server.

use connector::Data;
use connector_testkit::{Reported, Server, record, settings};

use super::*;
use crate::{aiven, confluent};

const NONE: (&str, &str) = ("http.authorization.type", "none");

fn number(offset: i64) -> SinkRecord {
    record("t", offset, &format!(r#"{{"n": {offset}}}"#))
}

fn task(env: &Env, config: Config, errors: &Arc<Reported>) -> Task {
    Task::new(env, config, Arc::<Reported>::clone(errors)).expect("a task")
}

#[test]
fn records_are_sent_one_by_one_or_together() {
    let server = Server::new(|_| (200, String::new()));
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let url = ("http.url", "http://server/in");
        let config = aiven::read(&settings(&[url, NONE])).expect("a plan");
        let mut alone = task(&env, config, &errors);
        let mut text = number(2);
        text.record.value = Data::plain(Value::text("as it is"));
        alone.put(&[number(1), text]).await.expect("written");
        let bodies: Vec<String> = server.seen().into_iter().map(|seen| seen.body).collect();
        assert_eq!(bodies, [r#"{"n":1}"#, "as it is"]);

        let together = [
            url,
            ("http.authorization.type", "static"),
            ("http.headers.authorization", "Token secret"),
            ("http.headers.additional", "X-Shop: 7, x-b:c"),
            ("batching.enabled", "true"),
            ("batch.max.size", "2"),
            ("batch.prefix", "["),
            ("batch.separator", ","),
            ("batch.suffix", "]"),
        ];
        let config = aiven::read(&settings(&together)).expect("a plan");
        let mut together = task(&env, config, &errors);
        together.put(&[number(1), number(2), number(3)]).await.expect("written");
        let seen = server.seen();
        assert_eq!(seen[0].body, r#"[{"n":1},{"n":2}]"#);
        assert_eq!((seen[1].line.as_str(), seen[1].body.as_str()), ("POST /in", r#"[{"n":3}]"#));
        assert_eq!(seen[0].headers["authorization"], "Token secret");
        assert_eq!((&*seen[0].headers["x-shop"], &*seen[0].headers["x-b"]), ("7", "c"));
    });
}

#[test]
fn a_file_with_the_authority_is_read_at_the_start() {
    let url = "https://server/in";
    let aiven = [("http.url", url), NONE, ("ssl.truststore.location", "/none.pem")];
    let confluent = [("http.api.url", url), ("https.ssl.truststore.location", "/none.pem")];
    for config in [aiven::read(&settings(&aiven)), confluent::read(&settings(&confluent))] {
        let started = Task::new(&Env::sim(1), config.expect("a plan"), Arc::<Reported>::default());
        let error = started.err().expect("there is no such file").to_string();
        assert!(error.contains("ssl.truststore.location=/none.pem"), "{error}");
    }
}

#[test]
fn what_was_sent_before_a_failure_is_not_sent_again() {
    let mut count = 0;
    let server = Server::new(move |_| {
        count += 1;
        if [2, 3].contains(&count) { (503, "busy".to_owned()) } else { (200, String::new()) }
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let given = [("http.url", "http://server/"), NONE, ("retry.backoff.ms", "5000")];
        let mut task = task(&env, aiven::read(&settings(&given)).expect("a plan"), &errors);
        let records = [number(1), number(2), number(3)];
        let began = env.now();
        let error = task.put(&records).await.expect_err("busy twice");
        assert!(matches!(&error, Error::Retry(text) if text == "server returned HTTP 503: busy"));
        task.put(&records).await.expect("written");
        assert!(env.now() - began >= Duration::from_secs(10));
        let bodies: Vec<String> = server.seen().into_iter().map(|seen| seen.body).collect();
        let [one, two, three] = [1, 2, 3].map(|n| format!(r#"{{"n":{n}}}"#));
        assert_eq!(bodies, [one, two.clone(), two.clone(), two, three]);
        assert_eq!(errors.take(), []);
    });
}

#[test]
fn a_server_that_is_busy_at_times_holds_nobody_up() {
    let mut count = 0;
    let server = Server::new(move |_| {
        count += 1;
        (if count % 3 == 0 { 503 } else { 200 }, String::new())
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let given = [("http.url", "http://server/"), NONE, ("retry.backoff.ms", "100")];
        let mut task = task(&env, aiven::read(&settings(&given)).expect("a plan"), &errors);
        let began = env.now();
        task.put(&(0..20).map(number).collect::<Vec<_>>()).await.expect("all are taken");
        assert!(env.now() - began < Duration::from_secs(2));
    });
}

#[test]
fn a_task_gives_up_when_the_settings_say_so() {
    let server = Server::new(|_| (500, String::new()));
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let given = [("http.url", "http://server/"), NONE, ("max.retries", "1")];
        let mut task = task(&env, aiven::read(&settings(&given)).expect("a plan"), &errors);
        assert!(matches!(task.put(&[number(1)]).await, Err(Error::Retry(_))));
        let error = task.put(&[number(1)]).await.expect_err("given up").to_string();
        assert_eq!(error, "server returned HTTP 500; giving up after the configured 1 retries");
    });
}

#[test]
fn addresses_methods_and_deletions_follow_the_record() {
    let server = Server::new(|seen| {
        if seen.body.contains('2') { (422, "no twos".to_owned()) } else { (200, String::new()) }
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let given = [
            ("http.api.url", "http://server/${topic}/${key}"),
            ("request.method", "PUT"),
            ("request.body.format", "json"),
            ("auth.type", "BASIC"),
            ("connection.user", "me"),
            ("connection.password", "secret"),
        ];
        let mut task = task(&env, confluent::read(&settings(&given)).expect("a plan"), &errors);
        let (mut gone, mut nameless) = (number(3), number(4));
        gone.record.value = Data::NULL;
        nameless.record.key = Data::NULL;
        task.put(&[number(1), number(2), gone, nameless]).await.expect("done");
        let seen = server.seen();
        let lines: Vec<&str> = seen.iter().map(|seen| seen.line.as_str()).collect();
        assert_eq!(lines, ["PUT /t/k", "PUT /t/k", "DELETE /t/k"]);
        assert_eq!(seen[0].headers["authorization"], "Basic bWU6c2VjcmV0");
        assert_eq!(seen[0].headers["content-type"], "application/json");
        let reasons = [
            "server returned HTTP 422: no twos",
            "the URL contains ${key}, but the record key is null",
        ];
        assert_eq!(errors.take(), [(2, reasons[0].to_owned()), (4, reasons[1].to_owned())]);
    });
}

#[test]
fn a_token_is_asked_for_once_and_renewed_when_it_is_over() {
    let mut tokens = 0;
    let server = Server::new(move |seen| {
        if seen.line == "POST /token" {
            tokens += 1;
            return (200, format!(r#"{{"access_token": "{tokens}"}}"#));
        }
        let is_over = seen.headers["authorization"] == "Bearer 1" && seen.body.contains('3');
        (if is_over { 401 } else { 200 }, String::new())
    });
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let given = [
            ("http.url", "http://server/in"),
            ("http.authorization.type", "OAuth2"),
            ("oauth2.access.token.url", "http://server/token"),
            ("oauth2.client.id", "shop&co"),
            ("oauth2.client.secret", "secret"),
            ("oauth2.client.authorization.mode", "url"),
        ];
        let mut task = task(&env, aiven::read(&settings(&given)).expect("a plan"), &errors);
        task.put(&[number(1), number(2), number(3)]).await.expect("written");
        let seen = server.seen();
        let lines: Vec<&str> = seen.iter().map(|seen| seen.line.as_str()).collect();
        let (token, record) = ("POST /token", "POST /in");
        assert_eq!(lines, [token, record, record, record, token, record]);
        let form = "grant_type=client_credentials&client_id=shop%26co&client_secret=secret";
        assert_eq!(seen[0].body, form);
        assert_eq!(seen[5].headers["authorization"], "Bearer 2");
    });
}

#[test]
fn only_the_rejected_record_of_a_batch_is_blamed() {
    let server =
        Server::new(|seen| (if seen.body.contains('2') { 400 } else { 200 }, String::new()));
    server.run(async |env| {
        let errors = Arc::<Reported>::default();
        let given = [
            ("http.api.url", "http://server/"),
            ("batch.max.size", "2"),
            ("request.body.format", "json"),
        ];
        let mut task = task(&env, confluent::read(&settings(&given)).expect("valid"), &errors);
        task.put(&[number(1), number(2), number(3), number(4)]).await.expect("done");
        assert_eq!(errors.take(), [(2, "server returned HTTP 400".to_owned())]);
        let sizes: Vec<_> =
            server.seen().iter().map(|seen| seen.body.matches('n').count()).collect();
        assert_eq!(sizes, [2, 1, 1, 2]);
    });
}

#[test]
fn a_wrong_url_or_method_blames_no_record() {
    for (status, retried, is_retried) in
        [(404, "", false), (405, "", false), (404, "403-404", true)]
    {
        let server = Server::new(move |_| (status, String::new()));
        server.run(async |env| {
            let errors = Arc::<Reported>::default();
            let given =
                [("http.api.url", "http://server/${topic}"), ("retry.on.status.codes", retried)];
            let mut task = task(&env, confluent::read(&settings(&given)).expect("valid"), &errors);
            let error = task.put(&[number(1)]).await.expect_err("not delivered");
            assert_eq!((matches!(error, Error::Retry(_)), errors.take()), (is_retried, vec![]));
        });
    }
}

#[test]
fn nothing_is_sent_before_retry_after_has_passed() {
    let mut first = Some((429, "retry-after: 600".to_owned()));
    let server = Server::new(move |_| first.take().unwrap_or_else(|| (200, String::new())));
    server.run(async |env| {
        let given = [("http.api.url", "http://server/in"), ("max.retries", "1")];
        let config = confluent::read(&settings(&given)).expect("valid");
        let mut task = task(&env, config, &Arc::default());
        for _ in 0..3 {
            assert!(matches!(task.put(&[number(1)]).await, Err(Error::Retry(_))));
            env.sleep(Duration::from_secs(200)).await;
        }
        task.put(&[number(1)]).await.expect("written");
        assert_eq!(server.seen().len(), 2);
    });
}
