//! Fails each request of each short command and console route in turn. The output must then be the
//! same, an error, or say that something is unknown. `cases.txt` has the cluster and the syntax.

mod cases;
mod proxy;
mod world;

use std::cell::Cell;

use clap::CommandFactory as _;
use serde_json::json;

use self::cases::{COMMON, Cases};
use self::proxy::Fault;
use self::world::{Line, Output, World, with_world};

const FILES: [&str; 4] = [COMMON, "changes.txt", "routes.txt", "services.txt"];

/// A line of `check` or `refuse`.
struct Case<'a> {
    /// The step whose requests fail.
    step: &'a str,
    before: Vec<&'a str>,
    /// The steps that show its effect.
    after: Vec<&'a str>,
    rules: Cases,
    /// Whether an error must also leave everything as it was.
    is_refusal: bool,
}

impl<'a> Case<'a> {
    fn parse(line: &'a str, world: &World) -> Self {
        let mut steps = line.split(" ; ");
        let step = steps.next().expect("a step");
        let (rules, steps): (Vec<_>, Vec<_>) =
            steps.partition(|it| it.starts_with("varies ") || it.starts_with("admits "));
        let after = steps.iter().filter_map(|it| it.strip_prefix("then ")).collect();
        let before = steps.into_iter().filter(|it| !it.starts_with("then ")).collect();
        Self { step, before, after, rules: world.cases.with(&rules), is_refusal: false }
    }

    /// Returns the output of the step, together with those of the steps after it.
    async fn run(&self, world: &World, runs: &Cell<u32>, fault: Fault) -> Output {
        runs.set(runs.get() + 1);
        world.set("n", format!("run{:04}", runs.get()));
        for step in &self.before {
            world.step(step, Fault::None).await;
        }
        let output = world.step(self.step, fault).await;
        let mut effects = Vec::new();
        for step in self.after.iter().filter(|_| self.is_refusal || !output.is_error) {
            effects.push(world.step(step, Fault::None).await.content);
        }
        Output { content: json!({"output": output.content, "effects": effects}), ..output }
    }

    /// Runs without a fault, and then once for each request. Returns the wrong outputs.
    async fn check(&self, world: &World, runs: &Cell<u32>) -> Vec<String> {
        let name = self.step;
        let mut expected = self.run(world, runs, Fault::None).await;
        show(name, &expected);
        if expected.is_error {
            return vec![format!("{name} fails without a fault: {}", expected.content)];
        }
        let mut wrong = Vec::new();
        for (index, api) in expected.requests.clone().into_iter().enumerate() {
            let actual = self.run(world, runs, Fault::At(index)).await;
            let difference = |expected: &Output| {
                let is_admitted =
                    self.rules.says_unknown(&expected.content["output"], &actual.content["output"]);
                self.rules
                    .difference("", &expected.content, &actual.content)
                    .filter(|_| !is_admitted)
            };
            if actual.is_error || difference(&expected).is_none() {
                continue;
            }
            // Time has passed, and the cluster may have changed by itself.
            expected = self.run(world, runs, Fault::None).await;
            wrong.extend(
                difference(&expected).map(|it| format!("{name}, request {index} ({api}): {it}")),
            );
        }
        wrong
    }

    /// The same for a step that must be refused: no fault may let it through, or give it an effect.
    async fn check_refusal(&self, world: &World, runs: &Cell<u32>) -> Vec<String> {
        let name = self.step;
        let expected = self.run(world, runs, Fault::None).await;
        show(name, &expected);
        if !expected.is_error {
            return vec![format!("{name} is not refused: {}", expected.content)];
        }
        let mut wrong = Vec::new();
        for (index, api) in expected.requests.iter().enumerate() {
            let actual = self.run(world, runs, Fault::At(index)).await;
            let effect =
                self.rules.difference("", &expected.content["effects"], &actual.content["effects"]);
            let found = effect.or_else(|| (!actual.is_error).then(|| "it is accepted".to_owned()));
            wrong.extend(found.map(|it| format!("{name}, request {index} ({api}): {it}")));
        }
        wrong
    }
}

#[expect(clippy::print_stdout, reason = "with --nocapture, it shows what a case compares")]
fn show(name: &str, output: &Output) {
    println!("{name}, {} requests: {:.600}", output.requests.len(), output.content.to_string());
}

/// Runs the cases of the last of these files.
fn check_file(files: &[&str]) {
    let own = Cases::read(&files[files.len() - 1..]);
    with_world(files, async |world| {
        let runs = Cell::default();
        let mut wrong = Vec::new();
        for line in own.lines("refuse") {
            let case = Case { is_refusal: true, ..Case::parse(line, world) };
            wrong.extend(case.check_refusal(world, &runs).await);
        }
        for line in own.lines("check") {
            wrong.extend(Case::parse(line, world).check(world, &runs).await);
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

#[test]
fn no_command_takes_a_failed_request_for_nothing() {
    check_file(&[COMMON]);
}

#[test]
fn no_command_destroys_or_restores_by_a_partial_result() {
    check_file(&[COMMON, "changes.txt"]);
}

#[test]
fn no_console_route_changes_something_by_a_partial_result() {
    check_file(&[COMMON, "routes.txt"]);
}

#[test]
fn a_failed_request_to_a_service_is_not_taken_for_nothing() {
    check_file(&[COMMON, "services.txt"]);
}

#[test]
fn every_command_has_a_case() {
    let cases = Cases::read(&FILES);
    let checked = cases.lines("check").into_iter().filter_map(|case| case.split(' ').next());
    let known = Vec::from_iter(checked.chain(cases.words("unchecked")));
    for command in Line::command().get_subcommands() {
        assert!(known.contains(&command.get_name()), "add `{command}` to cases.txt");
    }
}

#[test]
fn no_console_route_takes_a_failed_request_for_nothing() {
    let all = Cases::read(&FILES);
    with_world(&[COMMON], async |world| {
        let description = world.step("GET /api/openapi.json", Fault::None).await.content;
        let routes = description[0]["paths"].as_object().expect("the routes");
        let skipped = all.words("unchecked");
        let runs = Cell::default();
        let mut wrong = Vec::new();
        for (route, methods) in routes {
            for method in ["GET", "POST", "PUT", "PATCH", "DELETE"] {
                if methods.get(method.to_lowercase()).is_none()
                    || all.has_route(method, route)
                    || skipped.contains(&format!("{method}:{route}").as_str())
                {
                    continue;
                }
                if method != "GET" {
                    wrong.push(format!("add {method}:{route} to routes.txt"));
                    continue;
                }
                let mut step = format!("GET {route}");
                for (name, value) in world.cases.pairs("replace") {
                    step = step.replace(name, value);
                }
                wrong.extend(Case::parse(&step, world).check(world, &runs).await);
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    });
}

#[test]
fn a_tenant_stays_while_its_tables_are_unknown() {
    with_world(&[COMMON], async |world| {
        let delete = "tenant delete acme --with-topics";
        assert!(world.step(delete, Fault::Containing("with_detached")).await.is_error);
        assert!(!world.step("topic show acme.t", Fault::None).await.is_error);
        assert!(!world.step(delete, Fault::None).await.is_error);
        assert!(world.step("topic show acme.t", Fault::None).await.is_error);
    });
}
