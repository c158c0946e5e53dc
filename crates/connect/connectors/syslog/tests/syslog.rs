//! Messages over the network, from senders to records.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use connector::{Error, Outcome, Settings, SourceOffsets, SourceRecord, SourceTask};
use convert::java_text;
use env::Env;

const LISTENER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 5140);
const SU: &str = "<34>1 2003-10-11T22:14:15.003Z mymachine.example.com su - ID47 \
                  [a@1 x=\"1\"] 'su root' failed";

fn settings(more: &[(&str, &str)]) -> Settings {
    let all = [("syslog.port", "5140"), ("syslog.time.zone", "UTC")];
    let all = all.iter().chain(more).map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Settings::from(all.collect::<BTreeMap<_, _>>())
}

async fn start(env: &Env, more: &[(&str, &str)]) -> Result<Box<dyn SourceTask>, Error> {
    let source = connector_syslog::plugins(env).remove(0).into_source().expect("a source");
    assert_eq!(source.validate(&settings(more)), []);
    source.start(settings(more), SourceOffsets::default()).await
}

async fn datagrams(env: &Env, messages: &[&[u8]]) {
    let any = SocketAddr::from(([0, 0, 0, 0], 0));
    let port = env.network().bind_datagrams(any, None).expect("a free port");
    for message in messages {
        port.send(message, LISTENER).await.expect("it is sent");
    }
}

async fn receive(task: &mut Box<dyn SourceTask>, count: usize) -> Vec<SourceRecord> {
    let mut all = Vec::new();
    while all.len() < count {
        all.extend(task.poll().await.expect("messages come"));
    }
    all
}

fn field(record: &SourceRecord, name: &str) -> String {
    let (value, _) = record.record.value.field(name).expect("the schema has it");
    value.as_text().unwrap_or_default().to_owned()
}

#[test]
fn a_message_becomes_the_record_of_confluents_connector() {
    let env = Env::sim(1);
    env.block_on(async {
        let mut task = start(&env, &[]).await.expect("the port is free");
        datagrams(&env, &[SU.as_bytes()]).await;
        let records = receive(&mut task, 1).await;
        let shown = java_text(&records[0].record.value);
        let received = records[0].record.timestamp.expect("a timestamp");
        let expected = format!(
            "Struct{{type=RFC5424,message='su root' failed,host=mymachine.example.com,version=1,\
             level=2,appName=su,facility=4,remoteAddress=127.0.0.1,rawMessage={SU},messageId=ID47,\
             structuredData=[Struct{{id=a@1,structuredDataElements={{x=1}}}}]"
        );
        assert!(shown.starts_with(&expected), "{shown}");
        assert!(shown.contains(",timestamp="), "{shown}");
        assert_eq!(&*records[0].record.topic, "syslog");
        assert_eq!(records[0].happened_at, Some(1_065_910_455_003));
        assert!(received > 0 && records[0].record.headers.is_empty());
        task.stop().await;
    });
}

#[test]
fn nothing_is_dropped_for_its_form_or_its_encoding() {
    let env = Env::sim(2);
    env.block_on(async {
        let more = [("topic.prefix", "old"), ("syslog.charset", "windows-1252")];
        let mut task = start(&env, &more).await.expect("the port is free");
        datagrams(&env, &[b"<13>link d\xf6wn\r\n\0", b"\n", b"x"]).await;
        let records = receive(&mut task, 2).await;
        assert_eq!(&*records[0].record.topic, "old");
        let shown: Vec<_> =
            records.iter().map(|it| (field(it, "type"), field(it, "message"))).collect();
        let expected = [("UNKNOWN", "link döwn"), ("UNKNOWN", "x")];
        assert_eq!(shown, expected.map(|(kind, text)| (kind.to_owned(), text.to_owned())));
        let header = &records[0].record.headers[0];
        assert_eq!(header.data.value.as_text(), Some("there is no time"));
        task.stop().await;
    });
}

#[test]
fn senders_over_tcp_wait_while_nobody_reads() {
    let env = Env::sim(3);
    env.block_on(async {
        let more = [("syslog.listener", "tcp"), ("syslog.queue.max.size", "10")];
        let mut task = start(&env, &more).await.expect("the port is free");
        let socket = env.network().connect(LISTENER).await.expect("somebody listens");
        let (_reader, mut writer) = socket.split();
        let count = 20_000;
        let sender = env.spawn("sender", async move {
            for number in 0..count {
                let line = format!("<13>Jul  1 02:04:05 box app: {number}");
                let line = if number % 2 == 0 {
                    format!("{line}\n")
                } else {
                    format!("{} {line}", line.len())
                };
                writer.write_all(line.as_bytes()).await.expect("somebody listens");
            }
        });
        env.sleep(Duration::from_secs(60)).await;
        assert!(!sender.is_finished(), "a full queue holds the sender up");
        let records = receive(&mut task, count).await;
        let in_order =
            records.iter().enumerate().all(|(at, it)| field(it, "message") == at.to_string());
        assert!(in_order && records.len() == count);
        task.stop().await;
    });
}

#[test]
fn dropped_datagrams_are_counted_in_a_warning() {
    let env = Env::sim(3);
    env.block_on(async {
        let mut task = start(&env, &[("syslog.listener", "udp")]).await.expect("the port is free");
        let sent = vec![SU.as_bytes(); 1_000];
        datagrams(&env, &sent).await;
        env.sleep(Duration::from_secs(60)).await;
        let warning = task.warnings().expect("warnings").entries().remove("dropped").expect("one");
        let lost: usize =
            warning.split(' ').next().and_then(|it| it.parse().ok()).expect("a count");
        assert_eq!(receive(&mut task, sent.len() - lost).await.len(), sent.len() - lost);
    });
}

#[test]
fn a_port_is_free_again_after_its_task() {
    let env = Env::sim(4);
    env.block_on(async {
        for listener in ["UDP", "TCP"] {
            let more = [("syslog.listener", listener)];
            let mut first = start(&env, &more).await.expect("the port is free");
            match start(&env, &more).await {
                Err(Error::Retry(reason)) => assert!(reason.contains("port is in use"), "{reason}"),
                _ => panic!("two tasks have one port"),
            }
            first.stop().await;
            start(&env, &more).await.expect("the port is free again").stop().await;
        }
    });
}

#[test]
fn a_test_shows_what_comes_over_udp() {
    let env = Env::sim(5);
    env.block_on(async {
        let own = env.clone();
        env.spawn("sender", async move {
            own.sleep(Duration::from_secs(1)).await;
            datagrams(&own, &[b"a", b"b", b"c", b"d"]).await;
        });
        let report = connector_syslog::plugins(&env)
            .remove(0)
            .into_source()
            .expect("a source")
            .test(&settings(&[]))
            .await;
        assert!(report.passed() && report.samples.len() == 3, "{:?}", report.steps);
        let report = connector_syslog::plugins(&env)
            .remove(0)
            .into_source()
            .expect("a source")
            .test(&settings(&[]))
            .await;
        let last = report.steps.last().expect("steps");
        assert_eq!((last.name, last.outcome), ("messages", Outcome::Warning));
    });
}

#[test]
fn wrong_settings_are_named() {
    let check = |more: &[(&str, &str)], name: &str| {
        let wrong = connector_syslog::plugins(&Env::sim(6))
            .remove(0)
            .into_source()
            .expect("a source")
            .validate(&settings(more));
        assert!(wrong.len() == 1 && wrong[0].to_string().contains(name), "{wrong:?}");
    };
    check(&[("syslog.port", "0")], "syslog.port");
    check(&[("syslog.listen.address", "here")], "syslog.listen.address");
    check(&[("syslog.charset", "latin-99")], "syslog.charset");
    check(&[("syslog.time.zone", "Mars")], "syslog.time.zone");
    check(&[("syslog.listener", "TCPSSL")], "syslog.ssl.cert.chain.path");
    check(&[("syslog.ssl.cert.chain.path", "/c.pem")], "syslog.ssl.key.path");
}

#[test]
fn a_character_set_is_never_guessed() {
    const LODZ: &[u8] = b"<34>1 - h a - - - \xa3\xf3d\x9f";
    let env = Env::sim(7);
    env.block_on(async {
        let mut task = start(&env, &[]).await.expect("the port is free");
        datagrams(&env, &[LODZ]).await;
        let record = receive(&mut task, 1).await.remove(0);
        assert_eq!(field(&record, "type"), "UNKNOWN");
        assert_eq!(field(&record, "rawMessage"), r"<34>1 - h a - - - \xa3\xf3d\x9f");
        assert!(java_text(&record.record.headers[0].data).contains("set syslog.charset"));
        task.stop().await;
        let mut task =
            start(&env, &[("syslog.charset", "windows-1250")]).await.expect("it is free");
        datagrams(&env, &[LODZ, "<34>1 - h a - - - \u{feff}Łódź".as_bytes()]).await;
        for record in receive(&mut task, 2).await {
            assert_eq!(field(&record, "message"), "Łódź");
        }
    });
}
