//! Prints as JSON what the Rust module's `apache::Kafka` asks of an engine. Usage: describe ADDRESS
//!
//! The module's source file is compiled unchanged. This file stands in for the `testcontainers`
//! crate, which takes minutes to build.

extern crate self as testcontainers;

mod apache;

use std::borrow::Cow;
use std::io::Error as TestcontainersError;
use std::task::{Context, Poll, Waker};

use crate::core::{ContainerPort, ContainerState, ExecCommand, ImageSelection, WaitFor};

mod core {
    pub enum ContainerPort {
        Tcp(u16),
    }
    pub struct ContainerState(pub String);
    pub struct ExecCommand(pub Vec<String>, pub Vec<WaitFor>);
    pub struct ImageSelection;
    pub struct WaitFor(pub &'static str);
}

impl ContainerPort {
    fn as_u16(&self) -> u16 {
        let Self::Tcp(port) = self;
        *port
    }
}

impl ContainerState {
    async fn endpoint(&self, _: ContainerPort) -> std::io::Result<&str> {
        Ok(&self.0)
    }
}

impl ExecCommand {
    fn new(command: Vec<String>) -> Self {
        Self(command, Vec::new())
    }

    fn with_container_ready_conditions(self, conditions: Vec<WaitFor>) -> Self {
        Self(self.0, conditions)
    }
}

impl ImageSelection {
    fn from_tag(_: &str) -> Self {
        Self
    }
}

impl WaitFor {
    fn message_on_stdout(message: &'static str) -> Self {
        Self(message)
    }
}

trait Image {
    fn name(&self) -> &str;
    fn image_selection(&self) -> ImageSelection;
    fn ready_conditions(&self) -> Vec<WaitFor>;
    fn entrypoint(&self) -> Option<&str>;
    fn env_vars(
        &self,
    ) -> impl IntoIterator<Item = (impl Into<Cow<'_, str>>, impl Into<Cow<'_, str>>)>;
    fn cmd(&self) -> impl IntoIterator<Item = impl Into<Cow<'_, str>>>;
    fn expose_ports(&self) -> &[ContainerPort];
    async fn exec_after_start_async(&self, _: ContainerState) -> std::io::Result<Vec<ExecCommand>>;
}

fn main() {
    let kafka = apache::Kafka::default();
    let state = ContainerState(std::env::args().nth(1).expect("an address"));
    let commands = std::pin::pin!(kafka.exec_after_start_async(state));
    let Poll::Ready(Ok(commands)) = commands.poll(&mut Context::from_waker(Waker::noop())) else {
        panic!("the module returned no commands");
    };
    let [ExecCommand(exec, conditions)] = &commands[..] else { panic!("expected one command") };
    let env =
        kafka.env_vars().into_iter().map(|(name, it)| format!("{}={}", name.into(), it.into()));
    println!(
        r#"{{"Entrypoint":{:?},"Cmd":{:?},"Env":{:?},"port":{},"exec":{exec:?},"stdout":{:?}}}"#,
        Vec::from_iter(kafka.entrypoint()),
        Vec::<Cow<'_, str>>::from_iter(kafka.cmd().into_iter().map(Into::into)),
        Vec::from_iter(env),
        kafka.expose_ports()[0].as_u16(),
        conditions[0].0,
    );
}
