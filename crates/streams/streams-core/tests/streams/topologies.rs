//! Builds a topology from a script, as interop/streams/Topologies.java does.

use streams_core::*;

use crate::processors::{self, Transformer};
use crate::script::{Key, Line, Text, hash, mix, select, sometimes, test};

type Stream = KStream<String, String>;
type Table<K = String> = KTable<K, String>;
type Grouping = KGroupedStream<String, String>;

#[derive(Clone)]
enum Variable {
    Stream(Stream),
    Table(Table),
    Windowed(Table<Windowed<String>>),
    Global(GlobalKTable<String, String>),
}

#[derive(Default)]
pub(crate) struct Topologies {
    pub builder: StreamsBuilder,
    pub disk: bool,
    variables: Vec<Variable>,
    last_grouping: Option<Grouping>,
    last_regrouping: Option<KGroupedTable<String, String>>,
}

/// Names the next operator of any handle.
macro_rules! named {
    ($line:expr, $handle:expr) => {
        $line.with("name", $handle, |handle, name| handle.named(name))
    };
}

fn store<K: Data, V: Data>(line: &Line) -> Materialized<K, V> {
    let store = line.with("store", Materialized::default(), |m, name| m.with_name(name));
    let store = line.with("history", store, |m, _| m.versioned(line.duration("history")));
    let store = line.with("uncached", store, |m, _| m.with_caching_disabled());
    let store = line.with("unlogged", store, |m, _| m.with_logging_disabled());
    line.with("retention", store, |m, _| m.with_retention(line.duration("retention")))
}

fn given_store<K: Data, V: Data>(line: &Line) -> Option<Materialized<K, V>> {
    line.has("materialized").then(|| store(line))
}

fn kind(line: &Line) -> JoinKind {
    match line.get("kind") {
        "inner" => JoinKind::Inner,
        "left" => JoinKind::Left,
        _ => JoinKind::Outer,
    }
}

fn joiner(key: Option<&String>, a: Option<&String>, b: Option<&String>) -> Option<String> {
    sometimes(mix(&mix(&key, ":", &a), "&", &b))
}

fn printed<K: Data>(counts: &KTable<K, i64>) -> Table<K> {
    counts.map_values(|_, count| count.to_string())
}

fn zero() -> String {
    "0".to_owned()
}

fn group(stream: &Stream, rekey: bool, name: Option<&str>) -> Grouping {
    let grouped = name.map_or_else(Grouped::default, |name| Grouped::default().with_name(name));
    if rekey {
        stream.group_by(|k, v| select(&k, &v), grouped)
    } else {
        stream.group_by_key(grouped)
    }
}

fn windows(line: &Line) -> Windows {
    let size = line.duration("size");
    match line.get("windows") {
        "unlimited" => TimeWindows::unlimited(line.number("size")).into(),
        "sliding" => SlidingWindows::of_time_difference(size).grace(line.duration("grace")).into(),
        _ => {
            let windows = TimeWindows::of_size(size).advance_by(line.duration("advance"));
            windows.grace(line.duration("grace")).into()
        }
    }
}

fn sessions(line: &Line) -> SessionWindows {
    SessionWindows::of_inactivity_gap(line.duration("size")).grace(line.duration("grace"))
}

impl Topologies {
    pub(crate) fn add(&mut self, line: &Line) {
        let [first, second] =
            [0, 1].map(|i| line.inputs.get(i).map(|&n| self.variables[n].clone()));
        if line.verb == "to" {
            match first {
                Some(Variable::Stream(stream)) => sink(line, &stream),
                Some(Variable::Table(table)) => sink(line, &table.to_stream()),
                Some(Variable::Windowed(table)) => sink(line, &table.to_stream()),
                _ => panic!("nothing to write"),
            }
            return;
        }
        let result = match (first, second, &*line.verb) {
            (Some(Variable::Stream(stream)), other, _) => self.stream(line, &stream, other),
            (Some(Variable::Table(table)), _, "toStream") => {
                Variable::Stream(named!(line, table).to_stream())
            }
            (Some(Variable::Windowed(table)), _, "toStream") => Variable::Stream(
                named!(line, table).to_stream().select_key(|k, _| k.map(Text::text)),
            ),
            (Some(Variable::Table(table)), _, "count" | "reduce" | "aggregate") => {
                self.regroup(line, &table)
            }
            (Some(Variable::Windowed(table)), _, "count" | "reduce" | "aggregate") => {
                self.regroup(line, &table)
            }
            (Some(Variable::Windowed(table)), _, "suppress") if line.has("final") => {
                Variable::Windowed(suppress(line, &table, Suppressed::until_window_closes()))
            }
            (Some(Variable::Windowed(left)), Some(Variable::Windowed(right)), _) => {
                Variable::Windowed(join_tables(line, left, &right))
            }
            (Some(Variable::Table(left)), Some(Variable::Table(right)), "join") => {
                Variable::Table(join_tables(line, left, &right))
            }
            (Some(Variable::Table(left)), other, _) => Variable::Table(table(line, left, other)),
            (Some(Variable::Windowed(left)), other, _) => {
                Variable::Windowed(table(line, left, other))
            }
            _ => self.source(line),
        };
        self.variables.push(result);
    }

    fn source(&self, line: &Line) -> Variable {
        let consumed = line.with("name", Consumed::default(), |c, name| c.with_name(name));
        let consumed = line.with("shift", consumed, |consumed: Consumed<String, String>, _| {
            consumed.with_timestamp_extractor(|record, _| {
                Ok(record.timestamp + (hash(&record.key, &record.value) % 5) as i64 - 2)
            })
        });
        let (builder, topic) = (&self.builder, line.get("topic"));
        match &*line.verb {
            "stream" => Variable::Stream(builder.stream(topic, consumed)),
            "table" => Variable::Table(builder.table_materialized(topic, consumed, store(line))),
            _ => Variable::Global(builder.global_table(topic, consumed, store(line))),
        }
    }

    fn stream(&mut self, line: &Line, plain: &Stream, other: Option<Variable>) -> Variable {
        let stream = named!(line, plain.clone());
        Variable::Stream(match (&*line.verb, other) {
            ("merge", Some(Variable::Stream(other))) => stream.merge(&other),
            ("join", Some(Variable::Stream(other))) => self.join(line, plain, &other),
            ("joinTable", Some(Variable::Table(table))) => {
                let joined = line.with("name", Joined::default(), |j, name| j.with_name(name));
                let joined =
                    line.with("grace", joined, |j, _| j.with_grace(line.duration("grace")));
                plain.join_table_nullable(kind(line), &table, joiner, joined)
            }
            ("joinGlobal", Some(Variable::Global(table))) => {
                stream.join_global_nullable(kind(line), &table, |k, v| select(&k, v), joiner)
            }
            ("cogroup", Some(Variable::Stream(other))) => return cogroup(line, plain, &other),
            ("toTable", _) => return Variable::Table(stream.to_table_materialized(store(line))),
            ("count" | "reduce" | "aggregate", _) => return self.aggregate(line, plain),
            ("process" | "processValues", _) => {
                processors::add(line, &self.builder, &stream, self.disk)
            }
            _ => stateless(line, &stream),
        })
    }

    fn join(&self, line: &Line, left: &Stream, right: &Stream) -> Stream {
        let windows = JoinWindows::of_time_difference(line.duration("before"));
        let windows = if line.has("legacy") {
            windows.legacy_grace()
        } else {
            windows.grace(line.duration("grace"))
        };
        let joined = line.with("name", StreamJoined::default(), |j, name| j.with_name(name));
        let joined = line.with("store", joined, |j, name| j.with_store_name(name));
        let joined = if self.disk { joined } else { joined.in_memory() };
        left.join_nullable(kind(line), right, joiner, windows.after(line.duration("after")), joined)
    }

    fn aggregate(&mut self, line: &Line, stream: &Stream) -> Variable {
        let grouped = self.last_grouping.take().filter(|_| line.has("again"));
        let grouped =
            grouped.unwrap_or_else(|| group(stream, line.has("rekey"), line.option("group")));
        let grouped = named!(line, self.last_grouping.insert(grouped).clone());
        let emit = if line.has("close") { EmitStrategy::OnWindowClose } else { Default::default() };
        let (init, deletes) = (|| Some(zero()), line.get("windows") != "sliding");
        let add = move |_: &String, value: Option<&String>, sum: Option<String>| {
            let sum = mix(&sum, "+", &value);
            if deletes { sometimes(sum) } else { Some(sum) }
        };
        macro_rules! apply {
            ($grouped:expr $(, $merge:expr)?) => {
                match (&*line.verb, $grouped) {
                    ("count", grouped) => printed(&match given_store(line) {
                        Some(store) => grouped.count_materialized(store),
                        None => grouped.count(),
                    }),
                    ("reduce", grouped) => {
                        grouped.reduce_materialized(|sum, v| mix(&sum, "+", v), store(line))
                    }
                    (_, grouped) => grouped.aggregate_nullable(init, add, $($merge,)? store(line)),
                }
            };
        }
        match line.get("windows") {
            "" => Variable::Table(apply!(grouped)),
            "session" => Variable::Windowed(apply!(
                grouped.windowed_by_session(sessions(line)).emit_strategy(emit),
                |_, a, b| Some(mix(&a, "|", &b))
            )),
            _ => Variable::Windowed(apply!(grouped.windowed_by(windows(line)).emit_strategy(emit))),
        }
    }

    fn regroup<K: Key>(&mut self, line: &Line, table: &Table<K>) -> Variable {
        let grouped =
            self.last_regrouping.take().filter(|_| line.has("again")).unwrap_or_else(|| {
                let grouped = line.with("group", Grouped::default(), |g, name| g.with_name(name));
                table.group_by_nullable(|k, v| Some((select(k, v)?, v.clone())), grouped)
            });
        let grouped = named!(line, self.last_regrouping.insert(grouped).clone());
        Variable::Table(match &*line.verb {
            "count" => printed(&grouped.count_materialized(store(line))),
            "reduce" => grouped.reduce_materialized(
                |sum, v| mix(&sum, "+", v),
                |sum, v| mix(&sum, "-", v),
                store(line),
            ),
            _ => grouped.aggregate_nullable(
                || Some(zero()),
                |_, v, sum| Some(mix(&sum, "+", &v)),
                |_, v, sum| sometimes(mix(&sum, "-", &v)),
                store(line),
            ),
        })
    }
}

fn sink<K: Data>(line: &Line, stream: &KStream<K, String>) {
    let produced = line.with("name", Produced::default(), |p, name| p.with_name(name));
    stream.to(&format!("out{}", line.inputs[0]), produced);
}

fn stateless(line: &Line, stream: &Stream) -> Stream {
    match &*line.verb {
        "filter" => stream.filter(|k, v| test(&k, &v)),
        "filterNot" => stream.filter_not(|k, v| test(&k, &v)),
        "keyed" => stream.filter(|k, _| k.is_some()),
        "selectKey" => stream.select_key(|k, v| select(&k, &v)),
        "map" => stream.map(|k, v| (select(&k, &v), sometimes(mix(&k, "m", &v)))),
        "flatMap" => stream.flat_map(|k, v| {
            let (count, mixed) = (hash(&k, &v) % 3, mix(&v, "f", &k));
            [(select(&k, &v), v), (k, Some(mixed))].into_iter().take(count)
        }),
        "mapValues" => stream.map_values_with_key(|k, v| sometimes(mix(&k, "v", &v))),
        "flatMapValues" => stream.flat_map_values_with_key(|k, v| {
            let (count, mixed) = (hash(&k, &v) % 3, mix(&v, "f", &k));
            [v, Some(mixed)].into_iter().take(count)
        }),
        "peek" => stream.peek(|_, _| {}),
        "fail" => stream.peek(|k, v| {
            if hash(&k, &v).is_multiple_of(5) {
                // Unlike `panic!`, this prints nothing.
                std::panic::resume_unwind(Box::new("deliberate"));
            }
        }),
        "repartition" => {
            let options = line.with("name", Repartitioned::default(), |r, name| r.with_name(name));
            stream.repartition(line.with("partitions", options, |r, _| r.with_partitions(3)))
        }
        "split" => {
            let mut split = stream.split();
            let first = line.with("branch", &mut split, |split, name| split.named(name));
            let first = first.branch(|k, v| hash(&k, &v).is_multiple_of(4));
            let second = split.branch(|k, v| hash(&k, &v).is_multiple_of(2));
            let last = if line.has("default") { split.default_branch() } else { second };
            first.map_values_with_key(|k, v| Some(mix(&v, "b", &k))).merge(&last)
        }
        verb => panic!("unknown verb {verb}"),
    }
}

fn cogroup(line: &Line, first: &Stream, second: &Stream) -> Variable {
    let first = group(first, line.has("rekey"), line.option("group"));
    let both = first.cogroup(|_, v, sum: String| mix(&sum, "+", v));
    let second = group(second, false, line.option("group2"));
    let both = named!(line, both.cogroup(&second, |_, v, sum| mix(&sum, "*", v)));
    match line.get("windows") {
        "" => Variable::Table(both.aggregate(zero, store(line))),
        "session" => {
            let both = both.windowed_by_session(sessions(line));
            Variable::Windowed(both.aggregate(zero, |_, a, b| mix(&a, "|", &b), store(line)))
        }
        _ => Variable::Windowed(both.windowed_by(windows(line)).aggregate(zero, store(line))),
    }
}

fn suppress<K: Key>(line: &Line, table: &Table<K>, suppressed: Suppressed<K>) -> Table<K> {
    let limit = |name| line.number(name) as usize;
    let suppressed = line.with("records", suppressed, |s, _| s.with_max_records(limit("records")));
    let suppressed = line.with("bytes", suppressed, |s, _| s.with_max_bytes(limit("bytes")));
    table.suppress(line.with("suppress", suppressed, |s, name| s.with_name(name)))
}

fn join_tables<K: Key>(line: &Line, left: Table<K>, right: &Table<K>) -> Table<K> {
    let join = |a: Option<&String>, b: Option<&String>| sometimes(mix(&a, "&", &b));
    named!(line, left).join_nullable(kind(line), right, join, given_store(line))
}

fn table<K: Key>(line: &Line, table: Table<K>, other: Option<Variable>) -> Table<K> {
    let (table, keep) = (named!(line, table), line.verb == "filter");
    match (&*line.verb, given_store(line), other) {
        ("filter", None, _) => table.filter(|k, v| test(k, v)),
        ("filterNot", None, _) => table.filter_not(|k, v| test(k, v)),
        ("filter" | "filterNot", Some(store), _) => {
            table.filter_materialized(move |k, v| test(k, v) == keep, store)
        }
        ("mapValues", store, _) => {
            table.map_values_nullable(|k, v| sometimes(mix(k, "v", &v)), store)
        }
        ("transformValues", store, _) => table.transform_values(|| Transformer, store, &[]),
        ("suppress", ..) => {
            suppress(line, &table, Suppressed::until_time_limit(line.duration("limit")))
        }
        ("joinForeign", _, Some(Variable::Table(right))) => table.join_foreign_key_nullable(
            kind(line),
            &right,
            |k, v| select(k, v),
            |a, b| sometimes(mix(a, "&", &b)),
            line.with("name", TableJoined::default(), |joined, name| joined.with_name(name)),
            store(line),
        ),
        (verb, ..) => panic!("unknown verb {verb}"),
    }
}
