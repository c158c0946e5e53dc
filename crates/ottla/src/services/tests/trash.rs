//! `ottla trash`, for topics and for records.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use client_core::{Admin, ClientConfig, Cluster};
use env::{Env, Sim, SimNode};
use parking_lot::Mutex;
use serde_json::Value;
use web::Method;
use wire::extension::Extension as _;
use wire::extension::trashed_records::LIST;
use wire::extensions::{TrashedRecordsRequest, TrashedRecordsResponse};
use wire::messages::DescribeClusterRequest;

use super::history::{on_one_node, run};
use super::{PLAINTEXT, start};

#[derive(Parser)]
struct Line {
    #[command(subcommand)]
    command: cli::ClusterCommand,
}

#[derive(Clone, Default)]
pub(super) struct Printed(Arc<Mutex<Vec<u8>>>);

impl Printed {
    pub(super) fn text(&self) -> String {
        String::from_utf8(self.0.lock().clone()).unwrap()
    }
}

impl Write for Printed {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

struct User(Env);

impl User {
    /// Returns what the command prints, on both streams.
    async fn expect(&self, code: u8, words: &str) -> String {
        let line = Line::try_parse_from(format!("ottla {words} --server broker:9092").split(' '));
        let printed = Printed::default();
        let (out, err) = (Box::new(printed.clone()), Box::new(printed.clone()));
        let ended = Box::pin(cli::run_in(&self.0, line.unwrap().command, out, err)).await;
        let text = printed.text();
        assert_eq!(ended, code, "{words}: {text}");
        text
    }

    async fn fill(&self, topic: &str) {
        self.expect(0, &format!("topic create {topic} --partitions 1")).await;
        self.expect(0, &format!("record write {topic} a b c")).await;
    }

    async fn add_deleted(&self, topic: &str) {
        self.fill(topic).await;
        self.expect(0, &format!("topic delete {topic}")).await;
    }

    async fn add_trimmed(&self, topic: &str) {
        self.fill(topic).await;
        self.expect(0, &format!("topic trim {topic} --offset 2 --execute")).await;
    }

    async fn json(&self, words: &str) -> Vec<Value> {
        serde_json::from_str(&self.expect(0, &format!("{words} --format json")).await).unwrap()
    }

    /// The kind and topic of each entry.
    async fn trash(&self) -> Vec<String> {
        let entries = self.json("trash list *").await.into_iter();
        let names = entries.map(|it| format!("{} {}", it["kind"], it["topic"]).replace('"', ""));
        std::collections::BTreeSet::from_iter(names).into_iter().collect()
    }

    /// Whether the metadata has a removal, which it also keeps after a restore.
    async fn has_removal(&self) -> bool {
        let config = ClientConfig::new("broker:9092", "test").unwrap();
        let list = TrashedRecordsRequest { action: LIST, ..Default::default() };
        let unknown_tagged_fields = list.to_tags().unwrap();
        let request = DescribeClusterRequest { unknown_tagged_fields, ..Default::default() };
        let response = Cluster::new(&self.0, config).call(&request).await.unwrap();
        let listed = TrashedRecordsResponse::from_tags(&response.unknown_tagged_fields);
        !listed.unwrap().unwrap().partitions.is_empty()
    }

    async fn log_start(&self, topic: &str) -> i64 {
        let config = ClientConfig::new("broker:9092", "test").unwrap();
        let admin = Admin::new(&Cluster::new(&self.0, config));
        let partitions = vec![(wire::Str::copy_from(topic), 0)];
        let starts = admin.offsets(partitions, wire::offset_spec::EARLIEST, false).await.unwrap();
        starts.into_values().next().unwrap().unwrap()
    }
}

fn with_user(test: impl AsyncFnOnce(User)) {
    with_user_and_host(async |user, _| test(user).await);
}

fn with_user_and_host(test: impl AsyncFnOnce(User, &SimNode)) {
    let sim = Sim::new(1);
    let broker = sim.node("broker");
    sim.block_on(Box::pin(async {
        let settings = [
            PLAINTEXT,
            ("log.retention.check.interval.ms", "20000"),
            ("log.dirs.min.free.bytes", "100000"),
            ("share.coordinator.state.topic.replication.factor", "1"),
            ("share.coordinator.state.topic.min.isr", "1"),
        ];
        let world = Box::pin(start(broker.start(), &settings, None)).await;
        Box::pin(test(User(world.env.clone()), &broker)).await;
    }));
}

#[test]
fn one_list_has_topics_and_records_and_the_plain_json_list_only_topics() {
    with_user(async |user| {
        user.add_deleted("gone").await;
        user.add_trimmed("cut").await;
        assert_eq!(user.trash().await, ["records cut", "topic gone"]);
        let text = user.expect(0, "trash").await;
        assert!(
            text.contains("gone") && text.contains("cut") && text.contains("B in all"),
            "{text}"
        );
        assert!(user.expect(0, "trash list cut").await.contains("cut-0: restore offsets 0 to 1"));
        let [topic] = &user.json("trash list").await[..] else { panic!("not one topic") };
        for field in ["topic", "id", "bytes", "deleted_ms", "deleted_by", "expires_ms", "status"] {
            assert!(!topic[field].is_null(), "{field}");
        }
        assert_eq!(user.json("trash records").await[0]["log_start"], 2);
        let help = Line::try_parse_from(["ottla", "trash", "--help"]).err().unwrap().to_string();
        assert!(help.contains("\n  erase ") && !help.contains("\n  records "), "{help}");
    });
}

#[test]
fn one_restore_takes_names_and_patterns_and_goes_on_after_a_failure() {
    with_user(async |user| {
        for topic in ["shop.a", "shop.b", "other", "left"] {
            user.add_deleted(topic).await;
        }
        user.add_trimmed("shop.c").await;
        let text = user.expect(1, "trash restore typo shop.* shop.a other none.*").await;
        assert!(
            text.contains("typo is not in") && text.contains("none.* matches nothing"),
            "{text}"
        );
        assert!(text.contains("shop.* also matches the removed records of 1 topic"), "{text}");
        assert_eq!(user.trash().await, ["records shop.c", "topic left"]);
        let again = user.expect(1, "trash restore shop.*").await;
        assert!(again.contains("shop.* matches no deleted topic, only the removed"), "{again}");
        assert_eq!(user.log_start("shop.c").await, 2);
        user.expect(0, "trash restore shop.* --records").await;
        assert_eq!(user.trash().await, ["topic left"]);
        assert_eq!(user.log_start("shop.c").await, 0);
        for words in ["shop.c", "shop.c --records", "shop.c --all", "l* --as x", "left --records"] {
            user.expect(1, &format!("trash restore {words}")).await;
        }
        user.expect(0, "trash restore left --as right").await;
    });
}

#[test]
fn several_topics_are_restored_in_the_time_of_one() {
    with_user(async |user| {
        for index in 0..11 {
            user.add_deleted(&format!("t{index}")).await;
        }
        let began = user.0.now();
        user.expect(0, "trash restore t0").await;
        let (one, began) = (user.0.now() - began, user.0.now());
        user.expect(0, "trash restore t*").await;
        assert!(user.0.now() - began < one * 4, "{one:?} and {:?}", user.0.now() - began);
    });
}

#[test]
fn an_erasure_by_pattern_shows_a_plan_and_needs_execute() {
    with_user(async |user| {
        for topic in ["shop.a", "x", "y"] {
            user.add_deleted(topic).await;
        }
        user.add_trimmed("shop.b").await;
        user.add_trimmed("z").await;
        let plan = user.expect(1, "trash erase x shop.*").await;
        assert!(["shop.a", "shop.b", "--execute"].iter().all(|it| plan.contains(it)), "{plan}");
        assert!(user.expect(1, "trash erase --dry-run x").await.contains("unknown option"));
        assert_eq!(user.trash().await.len(), 5);
        user.expect(0, "trash erase shop.* --execute").await;
        assert_eq!(user.trash().await, ["records z", "topic x", "topic y"]);
        user.expect(1, "trash erase shop.* --execute").await;
        user.expect(0, "trash erase x").await;
        user.expect(0, "trash erase z --records").await;
        assert_eq!(user.trash().await, ["topic y"]);
        user.expect(0, "trash erase --all").await;
        user.expect(0, "trash erase --all").await;
        assert!(user.trash().await.is_empty());
    });
}

#[test]
fn a_name_means_the_deleted_topic_and_the_older_spelling_its_namesake() {
    with_user(async |user| {
        user.add_deleted("t").await;
        user.add_trimmed("t").await;
        assert!(user.expect(1, "trash restore t").await.contains("--records"));
        assert_eq!(user.log_start("t").await, 2);
        for (words, left) in
            [("restore t --records", 0), ("records t --restore", 0), ("records t --erase", 2)]
        {
            user.expect(0, &format!("trash {words}")).await;
            assert_eq!(user.trash().await, ["topic t"]);
            assert_eq!(user.log_start("t").await, left);
            user.expect(0, "topic trim t --offset 2 --execute").await;
        }
        user.expect(0, "topic trim t --offset 3 --execute").await;
        assert!(user.expect(0, "trash erase t").await.contains("trash erase t --records"));
        assert_eq!(user.trash().await, ["records t"]);
    });
}

#[test]
fn an_erasure_covers_what_a_shorter_retention_is_about_to_remove() {
    for words in ["erase t --records", "erase t* --execute", "erase --all", "records t --erase"] {
        with_user(async |user| {
            user.fill("t").await;
            user.expect(1, "trash erase t").await;
            user.expect(0, "config set topic t retention.ms=1").await;
            assert!(user.expect(0, &format!("trash {words}")).await.contains("will remove"));
            assert_eq!(user.log_start("t").await, 0);
            user.0.sleep(Duration::from_secs(60)).await;
            assert_eq!(user.log_start("t").await, 3);
            assert!(user.trash().await.is_empty(), "{words}");
        });
    }
}

#[test]
fn an_erasure_that_fails_erases_nothing() {
    with_user(async |user| {
        user.add_trimmed("t").await;
        user.expect(0, "trash restore t --records").await;
        for words in ["erase t", "records t --erase", "erase typo --records"] {
            user.expect(1, &format!("trash {words}")).await;
            user.0.sleep(Duration::from_secs(1)).await;
            assert!(user.has_removal().await, "{words}");
        }
        assert!(user.expect(0, "trash erase t --records").await.contains("erased any"));
        user.0.sleep(Duration::from_secs(1)).await;
        assert!(!user.has_removal().await);
    });
}

#[test]
fn a_deletion_warns_of_a_retention_that_ends_before_that_of_the_trash() {
    with_user(async |user| {
        user.expect(0, "topic create short --set retention.ms=600000").await;
        user.fill("long").await;
        let text = user.expect(0, "topic delete short long").await;
        assert!(text.contains("the records of short only until they are 10m old\n"), "{text}");
    });
}

#[test]
fn reset_groups_without_an_id_does_not_revert_the_undo() {
    with_user(async |user| {
        user.fill("t").await;
        user.expect(0, "config set topic t retention.ms=1").await;
        user.0.sleep(std::time::Duration::from_secs(60)).await;
        user.expect(0, "undo --execute").await;
        let text = user.expect(1, "undo --reset-groups --execute").await;
        assert!(text.contains("pass its ID"), "{text}");
        user.0.sleep(std::time::Duration::from_secs(60)).await;
        assert_eq!(user.log_start("t").await, 0);
    });
}

#[test]
fn a_repeated_undo_does_nothing() {
    with_user(async |user| {
        user.fill("t").await;
        for mistake in [
            "config set topic t max.message.bytes=77",
            "topic delete t",
            "topic trim t --offset 2 --execute",
        ] {
            user.expect(0, mistake).await;
            user.expect(0, "undo --execute").await;
            let text = user.expect(0, "undo --execute").await;
            assert!(text.contains("There is nothing to undo."), "{mistake}: {text}");
            user.expect(0, "record write t d").await;
        }
        // The inverse of a change by hand is no undo.
        user.expect(0, "config set topic t retention.ms=-1").await;
        user.expect(0, "config unset topic t retention.ms").await;
        assert!(user.expect(0, "undo --execute").await.contains("The change is undone."));
    });
}

#[test]
fn an_undo_after_a_restore_does_not_close_the_topic_again() {
    with_user(async |user| {
        user.fill("t").await;
        user.expect(0, "backup create file:///backups").await;
        user.expect(0, "backup restore file:///backups --topic t=copy --execute").await;
        let history = user.expect(0, "history").await;
        assert!(history.contains("copy") && !history.contains("max.message.bytes"), "{history}");
    });
}

#[test]
fn a_repeated_restore_or_erasure_does_nothing() {
    with_user(async |user| {
        user.add_trimmed("t").await;
        user.expect(0, "topic delete t").await;
        user.expect(0, "trash restore t").await;
        assert!(user.expect(1, "trash restore t").await.contains("add `--records`"));
        assert_eq!(user.log_start("t").await, 2);

        user.expect(0, "topic trim t --offset 3 --execute").await;
        user.expect(0, "trash restore t --records").await;
        assert!(user.expect(1, "trash restore t --records").await.contains("add `--all`"));
        assert_eq!(user.log_start("t").await, 2);

        user.expect(0, "config set topic t retention.ms=1").await;
        user.0.sleep(Duration::from_secs(60)).await;
        user.expect(0, "config unset topic t retention.ms").await;
        user.expect(0, "trash restore t --records").await;
        user.expect(1, "trash restore t --records").await;
        assert_eq!(user.log_start("t").await, 2);

        user.add_deleted("u").await;
        user.add_trimmed("u").await;
        user.expect(0, "trash erase u").await;
        assert!(user.expect(1, "trash erase u").await.contains("add `--records`"));
        assert!(user.trash().await.contains(&"records u".to_owned()));
    });
}

#[test]
fn on_an_almost_full_disk_a_deletion_needs_erase() {
    with_user_and_host(async |user, host| {
        user.expect(0, "topic create t --partitions 1").await;
        user.expect(0, &format!("record write t {} b", "a".repeat(200_000))).await;
        let disk = host.disk();
        disk.set_room(50_000_000);
        disk.files().write_atomically("/foreign", &vec![0; 46_000_000]).unwrap();
        for words in ["topic delete t", "topic trim t --offset 1 --execute"] {
            let text = user.expect(1, words).await;
            assert!(text.contains("no room for t") && text.contains("--erase"), "{text}");
        }
        assert_eq!(user.log_start("t").await, 0);
        user.expect(0, "topic trim t --offset 1 --erase --execute").await;
        assert_eq!(user.log_start("t").await, 1);
        user.expect(0, "topic delete t --erase").await;
        assert!(user.trash().await.is_empty());
    });
}

#[test]
fn more_topics_than_the_trash_holds_are_not_deleted() {
    with_user(async |user| {
        let names = Vec::from_iter((0..1_001).map(|nth| format!("t{nth}"))).join(" ");
        user.expect(0, &format!("topic create {names} --partitions 1")).await;
        assert!(user.expect(1, &format!("topic delete {names}")).await.contains("--erase"));
        assert!(user.trash().await.is_empty());
    });
}

#[test]
fn the_deletion_of_a_tenant_spares_protected_topics() {
    with_user(async |user| {
        user.expect(0, "config set broker all tenant.acme.state=active").await;
        user.expect(0, "topic create acme.t --set deletion.protection=true").await;
        assert!(user.expect(1, "tenant delete acme").await.contains("--with-topics"));
        assert!(user.expect(1, "tenant delete acme --with-topics").await.contains("is protected"));
        user.expect(0, "config set topic acme.t deletion.protection=false").await;
        user.expect(0, "tenant delete acme --with-topics").await;
    });
}

#[test]
fn the_console_rejects_a_deletion_that_the_trash_cannot_keep() {
    on_one_node(&[("trash.max.disk.percent", "0")], async |world, _| {
        run(&world, "record write t a").await;
        let delete = async |path: &str| {
            world.ask(world.port("console"), None, (Method::DELETE, path), "").await
        };
        for path in ["/api/topics/t/records", "/api/topics/t"] {
            let (status, text) = delete(path).await;
            assert!(status >= 400 && text.contains("--erase"), "{path}: {status} {text}");
        }
        run(&world, "topic branch t child").await;
        for path in ["/api/topics/t/records?erase=true", "/api/topics/t?erase=true"] {
            let (status, text) = delete(path).await;
            let names_copy = text.contains(r#""not_erased":["the topic child "#);
            assert!(status == 200 && names_copy, "{path}: {status} {text}");
        }
    });
}

#[test]
fn the_console_purges_a_queue_past_the_trash_only_with_erase() {
    let settings = [
        ("trash.max.disk.percent", "0"),
        ("share.coordinator.state.topic.replication.factor", "1"),
        ("share.coordinator.state.topic.min.isr", "1"),
    ];
    on_one_node(&settings, async |world, _| {
        run(&world, "queue create q --partitions 1").await;
        run(&world, "record write q a").await;
        let purge = async |path: &str| {
            world.ask(world.port("console"), None, (Method::POST, path), "{}").await
        };
        let (status, text) = purge("/api/queues/q/purge").await;
        assert!(status >= 400 && text.contains("--erase"), "{status} {text}");
        let (status, text) = purge("/api/queues/q/purge?erase=true").await;
        assert!(status == 200 && text.contains(r#""records":1"#), "{status} {text}");
    });
}

#[test]
fn an_erasure_names_the_branches_that_keep_a_copy() {
    for words in ["topic trim t --offset 2 --erase --execute", "topic delete t --erase"] {
        with_user(async |user| {
            user.fill("t").await;
            user.fill("other").await;
            user.expect(0, "topic branch t child").await;
            user.expect(0, "topic branch child grandchild").await;
            user.expect(0, "topic branch other unrelated").await;
            let text = user.expect(0, words).await;
            for name in ["child", "grandchild"] {
                assert!(text.contains(&format!("not erased: the topic {name} ")), "{text}");
            }
            assert_eq!(text.matches("not erased").count(), 2, "{text}");
        });
    }
}

#[test]
fn an_erasure_names_the_records_that_a_failover_has_removed() {
    with_user(async |user| {
        user.fill("t").await;
        user.expect(0, "topic create _ottla_removed.dr.1 --partitions 1").await;
        let text = user.expect(0, "topic delete t --erase").await;
        assert!(text.contains("not erased: the topic _ottla_removed.dr.1 "), "{text}");
    });
}

#[test]
fn a_purge_that_would_leave_its_records_in_the_topic_cannot_erase() {
    with_user(async |user| {
        user.fill("shared").await;
        user.expect(0, "queue create q --topic shared").await;
        let text = user.expect(1, "queue purge q --erase --execute").await;
        assert!(text.contains("topic trim --erase"), "{text}");
    });
}
