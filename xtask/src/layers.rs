//! `check-layers`: checks that the crates depend on each other only as `layers.txt` allows.

use std::fs;

use crate::Outcome;
use crate::workspace::{self, Crate};

const FILE: &str = "layers.txt";

/// The crates that belong to no layer.
const SIDE: &[&str] = &["xtask", "bench", "interop", "fuzz", "fuzz-seeds"];

/// The content of `layers.txt`.
#[derive(Debug, Default)]
struct Layers {
    layers: Vec<Layer>,
}

#[derive(Debug)]
struct Layer {
    name: String,
    /// The external crates that the crates of this layer must not use.
    without: Vec<String>,
    crates: Vec<Member>,
}

#[derive(Debug)]
struct Member {
    name: String,
    /// The crates of the same layer that it may use.
    beside: Vec<String>,
}

pub(crate) fn run(_arguments: &[String]) -> Outcome {
    let layers = Layers::read(&fs::read_to_string(workspace::root().join(FILE))?)?;
    let crates = workspace::crates()?;
    let complaints = layers.complaints(&crates);
    for complaint in &complaints {
        println!("{complaint}");
    }
    if !complaints.is_empty() {
        return Err(format!("{} dependencies violate {FILE}", complaints.len()).into());
    }
    println!("layers: {} crates conform to {FILE}", crates.len());
    Ok(())
}

impl Layers {
    fn read(text: &str) -> Result<Layers, String> {
        let mut layers = Layers::default();
        for line in text.lines().filter(|line| !line.starts_with('#') && !line.trim().is_empty()) {
            if let Some(layer) = line.strip_prefix("layer ") {
                let mut words = layer.split_whitespace().map(str::to_owned);
                let name = words.next().ok_or("layers.txt: a layer has no name")?;
                let without = words.skip_while(|word| word == "without").collect();
                layers.layers.push(Layer { name, without, crates: Vec::new() });
                continue;
            }
            let layer =
                layers.layers.last_mut().ok_or("layers.txt: a crate precedes the first layer")?;
            let (name, beside) = line.split_once("->").unwrap_or((line, ""));
            let beside: Vec<String> = beside.split_whitespace().map(str::to_owned).collect();
            // A crate may only use those listed before it, so that no two crates of a layer depend
            // on each other.
            for other in &beside {
                if !layer.crates.iter().any(|member| member.name == *other) {
                    return Err(format!("{FILE}: {other} is not listed before {}", name.trim()));
                }
            }
            layer.crates.push(Member { name: name.trim().to_owned(), beside });
        }
        Ok(layers)
    }

    fn layer_of(&self, name: &str) -> Option<usize> {
        self.layers.iter().position(|layer| layer.crates.iter().any(|member| member.name == name))
    }

    fn complaints(&self, crates: &[Crate]) -> Vec<String> {
        let mut complaints = Vec::new();
        for krate in crates.iter().filter(|krate| !SIDE.contains(&krate.name.as_str())) {
            let Some(at) = self.layer_of(&krate.name) else {
                complaints.push(format!("{} has no layer", krate.name));
                continue;
            };
            let layer = &self.layers[at];
            let beside = layer.crates.iter().find(|member| member.name == krate.name);
            for dependency in &krate.dependencies {
                let allowed = match self.layer_of(dependency) {
                    Some(other) if other == at => {
                        beside.is_some_and(|member| member.beside.contains(dependency))
                    }
                    Some(other) => other < at,
                    None if SIDE.contains(&dependency.as_str()) => false,
                    None => !layer.without.contains(dependency),
                };
                if !allowed {
                    let (name, layer) = (&krate.name, &layer.name);
                    complaints.push(format!("{name} (layer {layer}) must not use {dependency}"));
                }
            }
        }
        complaints
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LAYERS: &str =
        "layer foundations without tokio\n  wire\n  records -> wire\nlayer engines\n  log";

    fn complaints(name: &str, dependencies: &[&str]) -> Vec<String> {
        let dependencies = dependencies.iter().map(ToString::to_string).collect();
        let krate = Crate { name: name.to_owned(), dependencies, ..Crate::default() };
        Layers::read(LAYERS).unwrap().complaints(&[krate])
    }

    #[test]
    fn a_crate_may_use_lower_layers_and_what_stands_beside_it() {
        assert!(complaints("log", &["wire", "records", "tokio"]).is_empty());
        assert!(complaints("records", &["wire", "bytes"]).is_empty());
    }

    #[test]
    fn other_dependencies_are_named() {
        let upward = complaints("records", &["log"]);
        assert_eq!(upward, ["records (layer foundations) must not use log"]);
        assert_eq!(complaints("wire", &["records", "tokio"]).len(), 2);
        assert_eq!(complaints("new", &[]), ["new has no layer"]);
    }

    #[test]
    fn two_crates_of_a_layer_cannot_use_each_other() {
        assert!(Layers::read("layer foundations\n  a -> b\n  b -> a").is_err());
    }
}
