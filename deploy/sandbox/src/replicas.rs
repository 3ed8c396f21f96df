//! Control planes as one group: the first founds it, the others join it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};
use test_support::{WAIT_TIMEOUT, until};

use crate::Sandbox;
use crate::control_plane::{ControlPlaneProcess, ControlPlaneSettings};
use crate::ports::free_port;

/// A replica, by its place in the group. A place is never given twice.
pub type Place = usize;

/// What a replica is started with, beside what makes it one of its group.
#[derive(Clone, Debug, Default)]
pub struct ReplicaSettings<'a> {
    /// Further variables.
    pub variables: Vec<(&'static str, String)>,
    /// Where it listens for the others, and what they are told; a free port of loopback when there is none.
    pub addresses: Option<[String; 2]>,
    /// A program with its arguments that starts it.
    pub by: &'a [&'a str],
}

/// One control plane of a group.
#[derive(Debug)]
pub struct Replica {
    /// Its process.
    pub control_plane: ControlPlaneProcess,
    /// Its identity in the group; zero until it is in.
    pub id: u64,
    /// Where the others are told to reach it.
    pub address: String,
}

/// A group of control planes with one certificate, so that a proxy trusts each of them.
#[derive(Debug, Default)]
pub struct Replicas {
    all: BTreeMap<Place, Replica>,
    next: Place,
    /// The file with the group's join token, which is written when the founder is ready.
    token_file: Option<PathBuf>,
    /// `None` for the `kuma-cp` of the sandbox.
    program: Option<PathBuf>,
}

impl Replicas {
    /// An empty group whose replicas run this `kuma-cp`.
    pub fn with_program(program: PathBuf) -> Self {
        Self { program: Some(program), ..Self::default() }
    }

    /// A founder and two that joined it, which all vote; with further variables for all.
    ///
    /// # Errors
    /// When they do not come up.
    pub async fn start_three(sandbox: &Sandbox, variables: &[(&'static str, String)]) -> Result<Self> {
        let mut group = Self::default();
        for _ in 0..3 {
            let settings = ReplicaSettings { variables: variables.to_vec(), ..ReplicaSettings::default() };
            let place = group.launch(sandbox, settings)?;
            group.until_it_votes(place).await?;
        }
        group.until_whole().await?;
        Ok(group)
    }

    /// Starts one more with an empty directory, without waiting.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn launch(&mut self, sandbox: &Sandbox, settings: ReplicaSettings<'_>) -> Result<Place> {
        let place = self.next;
        self.next += 1;
        let name = format!("cp-{place}");
        let [listens, address] = match settings.addresses {
            Some(addresses) => addresses,
            None => [free_port()?; 2].map(|port| format!("127.0.0.1:{port}")),
        };
        let mut variables = vec![("KUMA_STORE_RAFT_LISTEN", listens), ("KUMA_STORE_RAFT_ADVERTISE", address.clone())];
        match &self.token_file {
            None => self.token_file = Some(sandbox.dir().join(format!("{name}.join-token"))),
            Some(file) => {
                let known: Vec<_> = self.all.values().map(|replica| replica.address.as_str()).collect();
                variables.push(("KUMA_STORE_RAFT_JOIN", known.join(",")));
                variables.push(("KUMA_STORE_RAFT_JOIN_TOKEN_FILE", file.display().to_string()));
            }
        }
        variables.extend(settings.variables);
        let settings_of_it = ControlPlaneSettings { variables };
        let program = self.program.clone().unwrap_or_else(|| sandbox.bin("kuma-cp"));
        let command = settings.by.iter().map(Into::into).chain([program.into(), "run".into()]).collect();
        let control_plane = ControlPlaneProcess::launch_command(sandbox, &name, settings_of_it, command)?;
        self.all.insert(place, Replica { control_plane, id: 0, address });
        Ok(place)
    }

    /// Waits until a replica that was launched is ready and votes.
    ///
    /// # Errors
    /// When it does not.
    pub async fn until_it_votes(&mut self, place: Place) -> Result<()> {
        self.ready(place).await?;
        let id = self.get(place)?.control_plane.get("/raft").await?["id"].as_u64().context("no id")?;
        self.at(place)?.id = id;
        self.until(place, "it votes", |status| role(status, id).is_some_and(|role| role != "learner")).await?;
        Ok(())
    }

    /// Waits until a replica is ready.
    ///
    /// # Errors
    /// When it does not become so.
    pub async fn ready(&mut self, place: Place) -> Result<()> {
        self.at(place)?.control_plane.ready(WAIT_TIMEOUT).await?;
        if let Some(file) = self.token_file.as_ref().filter(|file| !file.exists()) {
            let answer = self.get(place)?.control_plane.get("/raft/join-token").await?;
            std::fs::write(file, answer["token"].as_str().context("no join token")?)?;
        }
        Ok(())
    }

    /// The places of all replicas, the oldest first.
    pub fn places(&self) -> Vec<Place> {
        self.all.keys().copied().collect()
    }

    /// All replicas with their places, the oldest first.
    pub fn iter(&self) -> impl Iterator<Item = (Place, &Replica)> {
        self.all.iter().map(|(place, replica)| (*place, replica))
    }

    /// The replica in a place.
    ///
    /// # Errors
    /// When there is none.
    pub fn get(&self, place: Place) -> Result<&Replica> {
        self.all.get(&place).with_context(|| format!("there is no replica {place}"))
    }

    /// The same, to change it.
    ///
    /// # Errors
    /// When there is none.
    pub fn at(&mut self, place: Place) -> Result<&mut Replica> {
        self.all.get_mut(&place).with_context(|| format!("there is no replica {place}"))
    }

    /// Takes a replica out of this list; its process is the caller's.
    ///
    /// # Errors
    /// When there is none.
    pub fn take(&mut self, place: Place) -> Result<Replica> {
        self.all.remove(&place).with_context(|| format!("there is no replica {place}"))
    }

    /// Waits until the status of a replica is as wanted.
    ///
    /// # Errors
    /// When it does not become so, with the end of its log.
    pub async fn until(&mut self, place: Place, what: &str, wanted: impl Fn(&Value) -> bool) -> Result<Value> {
        let replica = self.at(place)?;
        replica.control_plane.until("/raft", WAIT_TIMEOUT, wanted).await.with_context(|| {
            let log = replica.control_plane.process().log_tail();
            format!("replica {place}: {what}; the end of its log:\n{log}")
        })
    }

    /// The place of one that says that it leads.
    ///
    /// # Errors
    /// When nobody does for long.
    pub async fn leader(&self) -> Result<Place> {
        self.leader_among(&self.places()).await
    }

    /// The same of some of them: one that is cut off may not know that it leads no more.
    ///
    /// # Errors
    /// When nobody does for long.
    pub async fn leader_among(&self, places: &[Place]) -> Result<Place> {
        let find_leader = async || {
            for place in places {
                let Some(replica) = self.all.get(place) else { continue };
                if replica.control_plane.get("/raft").await.is_ok_and(|status| status["role"] == "leader") {
                    return Ok(*place);
                }
            }
            bail!("none of the replicas {places:?} leads")
        };
        until("a leader", find_leader, |_| true).await
    }

    /// The places of those that do not lead.
    ///
    /// # Errors
    /// When nobody leads for long.
    pub async fn followers(&self) -> Result<Vec<Place>> {
        let leader = self.leader().await?;
        Ok(self.places().into_iter().filter(|place| *place != leader).collect())
    }

    /// Waits until everybody is ready, votes, knows one leader and has what the leader has.
    ///
    /// # Errors
    /// When that does not come to be.
    pub async fn until_whole(&mut self) -> Result<()> {
        let places = self.places();
        for place in &places {
            self.ready(*place).await?;
        }
        let leader = self.leader().await?;
        let newest = self.get(leader)?.control_plane.get("/raft").await?["revision"].as_u64();
        let newest = newest.context("no revision")?;
        for place in &places {
            let is_whole = |status: &Value| {
                let revision = status["revision"].as_u64();
                voters(status) == places.len() && status["leader"].is_u64() && revision.is_some_and(|own| own >= newest)
            };
            self.until(*place, "it has what the leader had, and all vote", is_whole).await?;
        }
        Ok(())
    }

    /// Has the group changed (`remove`, `promote`, `handover`), asking any replica but the one that it
    /// concerns, until one says that it is done.
    ///
    /// # Errors
    /// When nobody does it for long; with the last answer.
    pub async fn change(&self, what: &str, place: Place) -> Result<()> {
        let id = self.get(place)?.id;
        let mut others =
            self.all.keys().copied().filter(|other| *other != place).collect::<Vec<_>>().into_iter().cycle();
        let ask_next = async || {
            let other = self.get(others.next().context("there is no other replica")?)?;
            match other.control_plane.post(&format!("/raft/{what}"), &json!({ "id": id })).await {
                // An earlier request had an unknown outcome, and succeeded.
                Err(error) if format!("{error:#}").contains("there is no replica") => Ok(()),
                result => result.map(drop),
            }
        };
        until(&format!("{what} {place}"), ask_next, |()| true).await
    }
}

/// How many replicas vote, as the status of one tells.
pub fn voters(status: &Value) -> usize {
    let replicas = status["replicas"].as_array().map(Vec::as_slice).unwrap_or_default();
    replicas.iter().filter(|replica| replica["role"] != "learner").count()
}

/// What a replica is in its group.
fn role(status: &Value, id: u64) -> Option<&str> {
    let replicas = status["replicas"].as_array()?;
    replicas.iter().find(|replica| replica["id"] == id)?["role"].as_str()
}
