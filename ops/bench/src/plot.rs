//! SVG bar charts of nexus next to etcd.

use plotters::coord::Shift;
use plotters::prelude::*;
use plotters::style::text_anchor::{HPos, Pos, VPos};

use crate::figures::Figure;
use crate::stats::number;

/// The size of a chart, in pixels.
const SIZE: (u32, u32) = (720, 360);
/// The width of a bar, as a share of the distance between two figures.
const BAR_WIDTH: f64 = 0.36;
/// The height of the chart, as a multiple of the highest value. It leaves room for labels.
const HEADROOM: f64 = 1.15;
const FONT: &str = "sans-serif";
const NEXUS_COLOR: RGBColor = RGBColor(0, 114, 178);
const ETCD_COLOR: RGBColor = RGBColor(230, 159, 0);
const GRID_COLOR: RGBColor = RGBColor(225, 225, 225);

/// Draws a pair of bars for each figure. A bar shows the median, and a line shows the range.
pub(crate) fn bars(title: &str, figures: &[Figure]) -> anyhow::Result<String> {
    let mut svg = String::new();
    draw(&SVGBackend::with_string(&mut svg, SIZE).into_drawing_area(), title, figures)?;
    Ok(svg)
}

fn draw(
    area: &DrawingArea<SVGBackend<'_>, Shift>,
    title: &str,
    figures: &[Figure],
) -> anyhow::Result<()> {
    let text = |size: u32, horizontal, vertical| {
        TextStyle::from((FONT, size)).pos(Pos::new(horizontal, vertical))
    };
    area.fill(&WHITE)?;
    area.draw_text(title, &text(20, HPos::Left, VPos::Center), (16, 22))?;
    for (name, color, x) in [("nexus", NEXUS_COLOR, 570), ("etcd", ETCD_COLOR, 650)] {
        area.draw(&Rectangle::new([(x, 15), (x + 12, 27)], color.filled()))?;
        area.draw_text(name, &text(16, HPos::Left, VPos::Center), (x + 18, 22))?;
    }
    let summaries = figures.iter().flat_map(|figure| figure.etcd.iter().chain([&figure.nexus]));
    let top = summaries.map(|summary| summary.max).fold(f64::EPSILON, f64::max) * HEADROOM;
    let count = f64::from(u32::try_from(figures.len())?);
    // A single pair of bars would be as wide as the chart.
    let padding = (3.0 - count).max(0.0) / 2.0;
    let mut chart = ChartBuilder::on(area)
        .margin(16)
        .margin_top(48)
        .margin_bottom(40)
        .y_label_area_size(56)
        .build_cartesian_2d(-padding..count + padding, 0.0..top)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .y_labels(6)
        .max_light_lines(0)
        .bold_line_style(GRID_COLOR)
        .axis_style(GRID_COLOR)
        .label_style((FONT, 15))
        .y_label_formatter(&|value| format!("{}", (value * 1e3).round() / 1e3))
        .draw()?;
    for (figure, index) in figures.iter().zip(0_u32..) {
        let center = f64::from(index) + 0.5;
        let (x, y) = chart.backend_coord(&(center, 0.0));
        area.draw_text(&figure.name, &text(16, HPos::Center, VPos::Top), (x, y + 10))?;
        let nexus = (&figure.nexus, NEXUS_COLOR, center - BAR_WIDTH);
        let etcd = figure.etcd.as_ref().map(|etcd| (etcd, ETCD_COLOR, center));
        for (summary, color, left) in etcd.into_iter().chain([nexus]) {
            let middle = left + BAR_WIDTH / 2.0;
            let bar = [(left, 0.0), (left + BAR_WIDTH, summary.median)];
            chart.draw_series([Rectangle::new(bar, color.filled())])?;
            let range = [(middle, summary.min), (middle, summary.max)];
            chart.draw_series([PathElement::new(range, BLACK.stroke_width(2))])?;
            let (x, y) = chart.backend_coord(&(middle, summary.max));
            let label = number(summary.median);
            area.draw_text(&label, &text(15, HPos::Center, VPos::Bottom), (x, y - 3))?;
        }
    }
    Ok(area.present()?)
}
