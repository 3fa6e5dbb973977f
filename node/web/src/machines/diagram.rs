//! Draws the cluster in SVG.
//!
//! Only the leader's links are drawn, because no others are observed. Each travel has an id of its
//! own, so a live update inserts it once, which plays its animation.

use maud::{Markup, PreEscaped, html};
use nexus_contract::http::{MemberState, Role};
use nexus_node_format::links;

use super::health;
use super::picture::{Machine, Picture, Travel};
use super::positions::{Place, Positions, Side};
use crate::strings::machines as strings;
use crate::ui::lucide;

/// The radius of a machine, and of one among many.
const RADIUS: (u32, u32) = (22, 6);
/// The distance between the lines of a label.
const LINE_HEIGHT: i32 = 16;
/// The most characters of a name. The list has all of it.
const NAME_CHARS_MAX: usize = 14;

/// Renders the diagram.
pub(super) fn render(picture: &Picture) -> Markup {
    let Picture { cluster, machines, travels, .. } = picture;
    let votes: Vec<_> = machines.iter().map(|it| it.member.role == Role::Voter).collect();
    let positions = Positions::of(&votes);
    let places = &positions.places;
    let placed = || machines.iter().zip(places.iter().copied());
    let leader = placed().find(|(machine, _)| machine.is_leader).map(|(_, place)| place);
    let followers = || placed().filter(|(machine, _)| !machine.is_leader);
    let has_columns = places.iter().any(|place| place.is_small());

    let description = strings::diagram(health::headline(cluster).1);
    html! {
        svg #cluster width="100%" height=(pixels(positions.height)) role="img"
            aria-label=(description) {
            g #cluster-links {
                @if let Some(leader) = leader {
                    @for (machine, place) in followers() {
                        (link(machine, &positions.route(leader, place)))
                    }
                }
            }
            g #cluster-travels { @for each in travels { (travel(each, places)) } }
            g #cluster-delays {
                @if let (Some(leader), false) = (leader, has_columns) {
                    @for (machine, place) in followers() { (delay(machine, leader, place)) }
                }
            }
            g #cluster-machines {
                @for (machine, place) in placed() { (node(picture, machine, place)) }
            }
        }
    }
}

/// Renders a link as single lines, because a polyline's points cannot be percentages.
fn link(machine: &Machine, route: &[Place]) -> Markup {
    html! {
        g.link.(machine.state().0.class()).broken[!machine.is_answering()]
            id={ "link-" (machine.member.id) } {
            @for (from, to) in route.iter().zip(route.iter().skip(1)) {
                line x1=(percent(from.x)) y1=(pixels(from.y))
                    x2=(percent(to.x)) y2=(pixels(to.y)) {}
            }
        }
    }
}

fn travel(travel: &Travel, places: &[Place]) -> Markup {
    let Some((from, to)) = places.get(travel.from).zip(places.get(travel.to)) else {
        return html! {};
    };
    html! {
        line.travel.task[travel.is_task] id=(travel.id) pathLength="100"
            x1=(percent(from.x)) y1=(pixels(from.y)) x2=(percent(to.x)) y2=(pixels(to.y)) {}
    }
}

/// Renders a link's delay at its middle. In columns, that may be the place of another machine.
fn delay(machine: &Machine, from: Place, to: Place) -> Markup {
    let facts = link_facts(machine);
    if facts.is_empty() {
        return html! {};
    }
    html! {
        text.middle x=(percent(from.x.midpoint(to.x))) y=(pixels(from.y.midpoint(to.y) + 4.0)) {
            (facts.join(" · "))
        }
    }
}

fn link_facts(machine: &Machine) -> Vec<String> {
    let lag = machine.lag().map(strings::behind);
    links::round_trip(&machine.member).into_iter().chain(lag).collect()
}

fn node(picture: &Picture, machine: &Machine, place: Place) -> Markup {
    let member = &machine.member;
    let radius = if place.is_small() { RADIUS.1 } else { RADIUS.0 };
    let symbol = if machine.is_leader { lucide::LuCrown } else { lucide::LuServer };
    html! {
        svg.node.(machine.state().0.class()).leader[machine.is_leader]
            .learner[member.role == Role::Learner].small[place.is_small()]
            id={ "node-" (member.id) } x=(percent(place.x)) y=(pixels(place.y)) {
            @if machine.is_leader && picture.has_new_leader {
                circle.election id={ "election-" (picture.cluster.term) } r=(radius) {}
            }
            circle.body r=(radius) {}
            @if !place.is_small() {
                g.symbol transform="translate(-10 -10) scale(0.8333)" { (PreEscaped(symbol.data)) }
            }
            (label(machine, place))
        }
    }
}

/// Renders a machine's name, its role or its trouble, and its work.
fn label(machine: &Machine, place: Place) -> Markup {
    let work = work(machine);
    let second = match place.label {
        Side::Left | Side::Right => brief_facts(machine),
        Side::Above | Side::Below if !machine.is_answering() => trouble(machine),
        Side::Above | Side::Below => machine.role().to_owned(),
    };
    let has_work_line = !work.is_empty() && !place.is_small();

    let lines = 2 + i32::from(has_work_line);
    // A name without a second line stands level with its dot.
    let beside = if second.is_empty() { 4 } else { -3 };
    let (anchor, x, y) = match place.label {
        Side::Above => ("middle", 0, -16 - lines * LINE_HEIGHT),
        Side::Below => ("middle", 0, 41),
        Side::Left => ("end", -13, beside),
        Side::Right => ("start", 13, beside),
    };
    html! {
        g.(anchor) {
            text.name x=(x) y=(y) { (shortened(&machine.member.name)) }
            text.trouble[!machine.is_answering()] x=(x) y=(y + LINE_HEIGHT - 1) { (second) }
            @if has_work_line { text.work x=(x) y=(y + 2 * LINE_HEIGHT - 1) { (work.join(" · ")) } }
        }
    }
}

/// Returns as much about a machine among many as fits beside it on a phone.
fn brief_facts(machine: &Machine) -> String {
    if !machine.is_answering() {
        return machine.state().1.to_owned();
    }
    let link = link_facts(machine).pop();
    let parts: Vec<_> = link.into_iter().chain(work(machine).into_iter().take(1)).collect();
    parts.join(" · ")
}

/// Returns the state of a machine that does not answer, with its countdown.
fn trouble(machine: &Machine) -> String {
    let state = machine.state().1;
    match machine.member.offline_in_seconds() {
        Some(seconds) => format!("{state} · {}", strings::seconds(seconds)),
        None if machine.member.state == MemberState::Joining => {
            [vec![state.to_owned()], link_facts(machine)].concat().join(" · ")
        }
        None => state.to_owned(),
    }
}

fn work(machine: &Machine) -> Vec<String> {
    let mut parts = Vec::new();
    match machine.tasks.as_slice() {
        [] => {}
        [task] => parts.push(format!("#{}", task.id)),
        tasks => parts.push(strings::task_count(tasks.len())),
    }
    if !machine.agents.is_empty() {
        parts.push(strings::agent_count(machine.agents.len()));
    }
    parts
}

/// Shortens a name in its middle, because similar machines often differ only at the end.
fn shortened(name: &str) -> String {
    let count = name.chars().count();
    if count <= NAME_CHARS_MAX {
        return name.to_owned();
    }
    let kept = NAME_CHARS_MAX / 2;
    let start: String = name.chars().take(kept).collect();
    let end: String = name.chars().skip(count - kept + 1).collect();
    format!("{start}…{end}")
}

fn percent(value: f64) -> String {
    format!("{value:.1}%")
}

fn pixels(value: f64) -> String {
    format!("{value:.0}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_name_keeps_its_start_and_its_end() {
        assert_eq!(shortened("build-server-1"), "build-server-1");
        assert_eq!(shortened("build-server-eu-12"), "build-s…-eu-12");
    }
}
