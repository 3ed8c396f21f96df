//! What Envoy said on its stream, and what it still has to say.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::message::{Request, Response, Type};

/// One type on one stream.
#[derive(Debug, Default)]
struct Subscription {
    wants_all: bool,
    names: BTreeSet<Arc<str>>,
    subscribe: BTreeSet<Arc<str>>,
    unsubscribe: BTreeSet<Arc<str>>,
    is_opened: bool,
    /// What it tells to have on the next stream.
    versions: BTreeMap<Arc<str>, u64>,
}

impl Subscription {
    fn has_news(&self) -> bool {
        if self.is_opened {
            !self.subscribe.is_empty() || !self.unsubscribe.is_empty()
        } else {
            self.wants_all || !self.names.is_empty()
        }
    }
}

#[derive(Debug)]
struct Answer {
    ty: Type,
    nonce: String,
    error: Option<String>,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct Subscriptions {
    by_type: [Subscription; Type::ALL.len()],
    answers: Vec<Answer>,
}

impl Subscriptions {
    /// The stream ended.
    pub(crate) fn reset(&mut self) {
        self.answers.clear();
        for subscription in &mut self.by_type {
            subscription.is_opened = false;
        }
    }

    pub(crate) fn want_all(&mut self, ty: Type) {
        self.by_type[ty as usize].wants_all = true;
    }

    /// The names that it wants one by one.
    pub(crate) fn names(&self, ty: Type) -> &BTreeSet<Arc<str>> {
        &self.by_type[ty as usize].names
    }

    pub(crate) fn subscribe(&mut self, ty: Type, name: Arc<str>) {
        let subscription = &mut self.by_type[ty as usize];
        if subscription.names.insert(Arc::clone(&name)) {
            subscription.unsubscribe.remove(&name);
            subscription.subscribe.insert(name);
        }
    }

    pub(crate) fn unsubscribe(&mut self, ty: Type, name: Arc<str>) {
        let subscription = &mut self.by_type[ty as usize];
        if subscription.names.remove(&name) {
            subscription.subscribe.remove(&name);
            subscription.versions.remove(&name);
            subscription.unsubscribe.insert(name);
        }
    }

    pub(crate) fn ask_again(&mut self, ty: Type, name: &Arc<str>) {
        self.by_type[ty as usize].subscribe.insert(Arc::clone(name));
    }

    /// A response was accepted as a whole.
    pub(crate) fn note_versions(&mut self, response: &Response) {
        let Subscription { wants_all, names, versions, .. } = &mut self.by_type[response.ty as usize];
        let resources = response.resources.iter().filter(|resource| *wants_all || names.contains(&resource.name));
        versions.extend(resources.map(|resource| (Arc::clone(&resource.name), resource.version)));
        for name in &response.removed {
            versions.remove(name);
        }
    }

    pub(crate) fn answer(&mut self, response: &Response, error: Option<String>) {
        self.answers.push(Answer { ty: response.ty, nonce: response.nonce.clone(), error });
    }

    /// What can be said now: answers first.
    pub(crate) fn requests(&mut self, withholds_clusters: bool) -> Vec<Request> {
        let is_withheld = |ty| ty == Type::Cluster && withholds_clusters;
        let (withheld, answers): (Vec<Answer>, Vec<Answer>) =
            std::mem::take(&mut self.answers).into_iter().partition(|answer| is_withheld(answer.ty));
        self.answers = withheld;
        let answer = |a: Answer| Request { nonce: Some(a.nonce), error: a.error, ..self.request(a.ty) };
        let mut requests: Vec<_> = answers.into_iter().map(answer).collect();
        for ty in Type::ALL {
            if !is_withheld(ty) && self.by_type[ty as usize].has_news() {
                let mut request = self.request(ty);
                let is_one_by_one =
                    ty == Type::Filter && request.initial_versions.is_empty() && !request.subscribe.is_empty();
                let further = if is_one_by_one { request.subscribe.split_off(1) } else { Vec::new() };
                requests.push(request);
                requests.extend(further.into_iter().map(|name| Request { subscribe: vec![name], ..self.request(ty) }));
            }
        }
        requests
    }

    fn request(&mut self, ty: Type) -> Request {
        let subscription = &mut self.by_type[ty as usize];
        let mut subscribe = std::mem::take(&mut subscription.subscribe);
        let mut unsubscribe = std::mem::take(&mut subscription.unsubscribe);
        let mut initial_versions = BTreeMap::new();
        if !subscription.is_opened {
            subscription.is_opened = true;
            subscribe = subscription.names.clone();
            unsubscribe.clear();
            initial_versions = subscription.versions.clone();
        }
        Request {
            ty,
            subscribe: subscribe.into_iter().collect(),
            unsubscribe: unsubscribe.into_iter().collect(),
            initial_versions,
            nonce: None,
            error: None,
        }
    }
}
