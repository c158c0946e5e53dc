//! Describes the tools as clap commands, to generate completions, manual pages and the reference.

use clap::{Arg, ArgAction, Command};

use crate::arguments::{Argument, Arguments, Presence, Subcommand, Takes as ArgumentTakes};
use crate::options::{Options, Spec, Takes};
use crate::{Syntax, Tool};

/// Returns every tool with its options and an example.
pub fn definitions() -> Vec<Command> {
    let tools = Tool::NAMES.iter().filter_map(|name| Some((*name, Tool::of(name)?)));
    tools
        .map(|(name, tool)| match tool.syntax() {
            Syntax::Options(options) => by_options(name, options),
            Syntax::Arguments(arguments) => by_arguments(name, arguments),
        })
        .collect()
}

fn described(name: &'static str, about: &'static str, example: &'static str) -> Command {
    Command::new(name).about(about).after_help(format!("Example: {example}"))
}

fn by_options(name: &'static str, options: &'static Options) -> Command {
    let required = |spec: &Spec| options.required.contains(&spec.name);
    let arg = |spec: &Spec| {
        let arg = Arg::new(spec.name).long(spec.name).help(spec.doc).required(required(spec));
        match spec.takes {
            Takes::Nothing => arg.action(ArgAction::SetTrue),
            Takes::Value(shown) => arg.action(ArgAction::Append).value_name(value_name(shown)),
            Takes::Optionally(shown) => {
                arg.action(ArgAction::Append).value_name(value_name(shown)).num_args(0..=1)
            }
        }
    };
    described(name, options.about, options.example).args(options.specs.iter().map(arg))
}

/// Removes the type from `String: topic`.
fn value_name(shown: &'static str) -> &'static str {
    shown.split_once(": ").map_or(shown, |(_, name)| name)
}

fn by_arguments(name: &'static str, arguments: &'static Arguments) -> Command {
    let command = |command: &'static Subcommand| {
        Command::new(command.name).about(command.about).args(command.arguments.iter().map(by_flags))
    };
    described(name, arguments.about, arguments.example)
        .args(arguments.arguments.iter().map(by_flags))
        .subcommands(arguments.commands.iter().map(command))
}

fn by_flags(argument: &'static Argument) -> Arg {
    let mut arg = Arg::new(argument.flags[0])
        .help(argument.doc)
        .required(argument.presence == Presence::Required);
    for flag in argument.flags {
        match (flag.strip_prefix("--"), flag.strip_prefix('-')) {
            (Some(long), _) if arg.get_long().is_none() => arg = arg.long(long),
            (Some(long), _) => arg = arg.visible_alias(long),
            (None, Some(short)) => arg = arg.short(short.chars().next()),
            (None, None) => {}
        }
    }
    match argument.takes {
        ArgumentTakes::Nothing => arg.action(ArgAction::SetTrue),
        ArgumentTakes::Texts => arg.action(ArgAction::Append).num_args(1..),
        ArgumentTakes::Text
        | ArgumentTakes::OneOfIntegers(_)
        | ArgumentTakes::OneOfTexts(_)
        | ArgumentTakes::Short
        | ArgumentTakes::Integer
        | ArgumentTakes::Long
        | ArgumentTakes::Double => arg.action(ArgAction::Set),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_tool_is_a_command_that_holds_together() {
        let all = definitions();
        assert_eq!(all.len(), Tool::NAMES.len());
        for command in all {
            command.debug_assert();
        }
    }
}
