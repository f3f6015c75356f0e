"""Cases of the alerts about Prometheus and Alertmanager themselves."""

from tests.alert_rules.case import Case, fires
from tests.alert_rules.case_series import flat, rules_group, then

_PROMETHEUS = 'job="prometheus",instance="p1"'
_ALERTMANAGER = 'job="alertmanager",instance="a1"'


_DROPPED = f"prometheus_notifications_dropped_total{{{_PROMETHEUS}}}"
_STARTED = f"process_start_time_seconds{{{_PROMETHEUS}}}"


def _quiet(name: str, values: str) -> Case:
    """Return a case in which a count of failures does what is not enough."""
    return Case(
        alert="OutriderNotificationsFailing",
        name=f"two of {name}",
        series={name: values, _STARTED: flat(1_000, 600)},
        silent=(200.0, 390.0, 500.0),
        alone=True,
    )


_FAILURES = (
    f'alertmanager_notification_requests_failed_total{{{_ALERTMANAGER},integration="webhook"}}',
    f'prometheus_notifications_errors_total{{{_PROMETHEUS},alertmanager="http://a1/api/v2/alerts"}}',
    _DROPPED,
)


def _drops(*counts: str) -> dict[str, str]:
    """Return one counter of drops for each Alertmanager, as Prometheus 3.10 exports them."""
    series = {_DROPPED.replace("}", f',alertmanager="a{number}"}}'): each for number, each in enumerate(counts)}
    return series | {_STARTED: flat(1_000, 900)}


def _copy(prometheus: str, alertmanager: str, label: str = ',monitoring_copy="c1"') -> dict[str, str]:
    return {f"up{{{_PROMETHEUS}{label}}}": prometheus, f"up{{{_ALERTMANAGER}{label}}}": alertmanager}


CASES = (
    Case(
        alert="OutriderCopyDown",
        name="a copy stops and returns",
        series=_copy("1x11 0x23 1x30", "1x11 0x23 1x30"),
        fires=(fires(105.0, monitoring_copy="c1", value=0), fires(200.0)),
        silent=(100.0, 220.0),
    ),
    *(
        Case(alert="OutriderCopyDown", name=name, series=series, silent=(70.0, 130.0), alone=True)
        for name, series in {
            "only its Prometheus is down": _copy("0x40", "1x40")
            | {'up{job="alertmanager",instance="a2",monitoring_copy="c2"}': "0x40"},
            "only its Alertmanager is down": _copy("1x40", "0x40"),
            "the programs are not deployed": _copy("0x40", "0x40", ""),
        }.items()
    ),
    *(
        Case(
            alert=alert,
            name="the old address of a moved copy",
            series=_copy("0x2", "0x2") | {f"prometheus_notifications_alertmanagers_discovered{{{_PROMETHEUS}}}": "0x2"},
            silent=(70.0, 130.0),
            alone=True,
        )
        for alert in ("OutriderCopyDown", "OutriderPrometheusDown", "OutriderAlertmanagerDown")
    ),
    *(
        Case(
            alert="OutriderNotificationsFailing", name=name, series=_drops("0x79 6x100", other), alone=True, **expected
        )
        for name, other, expected in (
            ("one of two Alertmanagers restarts", "0x180", {"silent": (410.0, 600.0)}),
            ("two Alertmanagers restart in turn", "0x83 6x96", {"silent": (410.0, 430.0, 600.0)}),
            ("only two alerts reach neither Alertmanager", "0x79 2x100", {"silent": (410.0, 600.0)}),
            ("both Alertmanagers are down", "0x79 6x100", {"fires": (fires(410.0), fires(680.0)), "silent": (720.0,)}),
        )
    ),
    *(
        Case(
            alert="OutriderNotificationsFailing",
            name=f"six of {series}",
            series={series: then((0, 80), (2, 6), (4, 6), (6, 120)), _STARTED: flat(1_000, 1_000)},
            fires=(fires(500.0),),
            silent=(395.0, 900.0),
            alone=True,
        )
        for series in _FAILURES
    ),
    Case(
        alert="OutriderNotificationsFailing",
        name="two of three drop what fires until they have found Alertmanager, and later again; a clock was set back",
        series={
            _DROPPED: then((0, 20), (6, 70), (12, 100)),
            _STARTED: then((1_000, 20), (1_100, 170)),
            'prometheus_notifications_dropped_total{job="prometheus",instance="p2"}': then((0, 20), (6, 70), (12, 100)),
            'process_start_time_seconds{job="prometheus",instance="p2"}': then((1_000, 20), (900, 170)),
            'process_start_time_seconds{job="prometheus",instance="p3"}': flat(1_000, 900),
            'process_start_time_seconds{job="elsewhere",instance="p1"}': flat(1_000, 900),
        },
        fires=(fires(500.0, instance="p1"), fires(500.0, instance="p2")),
        silent=(110.0, 150.0, 390.0),
    ),
    Case(
        alert="OutriderNotificationsFailing",
        name="a Prometheus is watched first while it drops",
        series={_DROPPED: "_x19 0 6x100", _STARTED: "_x19 1000x101"},
        silent=(110.0, 150.0, 390.0),
    ),
    Case(
        alert="OutriderNotificationsFailing",
        name="an Alertmanager restarts between two scrapes, rejects alerts much later, and then stops",
        series={
            _FAILURES[1]: then((0, 200), (6, 200), (12, 80), (18, 40)),
            f"up{{{_ALERTMANAGER}}}": then((1, 480), (0, 40)),
            f"process_start_time_seconds{{{_ALERTMANAGER}}}": then((1, 200), (1_000, 280)) + " stale",
            'up{job="elsewhere",instance="x1"}': flat(0, 2_600),
        },
        fires=(fires(2_050.0, instance="p1"),),
        silent=(1_010.0, 1_290.0, 2_450.0),
        alone=True,
    ),
    Case(
        alert="OutriderNotificationsFailing",
        name="an Alertmanager whose start time is not scraped rejects alerts, while another program restarts",
        series={
            _FAILURES[1]: then((0, 20), (6, 40)),
            f"up{{{_ALERTMANAGER}}}": flat(1, 300),
            'process_start_time_seconds{job="elsewhere",instance="x1"}': then((1, 20), (100, 40)),
        },
        fires=(fires(150.0, instance="p1"),),
        alone=True,
    ),
    *(_quiet(series, then((0, 20), (2, 100))) for series in _FAILURES),
    Case(
        alert="OutriderRulesFailing",
        name="a rule fails at each evaluation",
        series=rules_group(failed="0x20 3+3x100"),
        # The sixth failed evaluation, at 130 s, is 25 s after the first one.
        fires=(fires(130.0, instance="p1", value=18), fires(500.0, instance="p1", value=180)),
        silent=(95.0, 125.0),
    ),
    Case(
        alert="OutriderRulesFailing",
        name="rules fail for 20 s",
        series=rules_group(failed=then((7, 21), (10, 1), (13, 1), (16, 1), (19, 1), (22, 120))),
        silent=(95.0, 130.0, 190.0, 410.0, 500.0),
    ),
    Case(
        alert="OutriderRulesFailing",
        name="a rule that is evaluated each minute fails once, another one twice",
        series={
            **rules_group(failed=then((0, 21), (1, 120)), interval=60),
            **rules_group(failed=then((0, 21), (1, 12), (2, 108)), interval=60, instance="p2"),
        },
        fires=(fires(170.0, instance="p2", value=2), fires(390.0, instance="p2")),
        silent=(95.0, 160.0, 500.0),
    ),
    Case(
        alert="OutriderRulesFailing",
        name="more than a tenth of the evaluations are skipped",
        # Each takes between one and two intervals, so that every other one is skipped.
        series=rules_group(missed="2x80 2 3 3 4 4 5 5 6 6 7 7 8 8 9 9 10 10 11 11 12x100"),
        fires=(fires(480.0, instance="p1"), fires(690.0, instance="p1")),
        silent=(395.0, 455.0, 900.0),
    ),
    Case(
        alert="OutriderRulesFailing",
        name="the host stalls for 20 s",
        series=rules_group(missed=then((2, 80), (6, 100))),
        silent=(395.0, 410.0, 500.0, 690.0, 800.0),
    ),
    Case(
        alert="OutriderRulesFailing",
        name="the host stalls for 20 s when Prometheus has just started",
        series={series: f"_x3 {values}" for series, values in rules_group(missed=then((0, 3), (4, 100))).items()},
        silent=(35.0, 60.0, 250.0, 330.0, 500.0),
    ),
    Case(
        alert="OutriderConfigRejected",
        name="both refuse their configuration",
        series={
            f"prometheus_config_last_reload_successful{{{_PROMETHEUS}}}": then((1, 12), (0, 49)),
            f"alertmanager_config_last_reload_successful{{{_ALERTMANAGER}}}": then((1, 12), (0, 49)),
        },
        fires=(fires(130.0, instance="p1", value=0), fires(130.0, instance="a1", value=0)),
        silent=(55.0, 110.0),
    ),
    Case(
        alert="OutriderConfigRejected",
        name="a mistake is mended at once",
        series={
            f"prometheus_config_last_reload_successful{{{_PROMETHEUS}}}": then((1, 12), (0, 9), (1, 40)),
            f"alertmanager_config_last_reload_successful{{{_ALERTMANAGER}}}": flat(1, 300),
        },
        silent=(90.0, 130.0, 240.0),
    ),
    Case(
        alert="OutriderAlertmanagerDown",
        name="it does not answer",
        series={
            f"up{{{_ALERTMANAGER}}}": then((1, 12), (0, 49)),
            f"prometheus_notifications_alertmanagers_discovered{{{_PROMETHEUS}}}": flat(1, 300),
        },
        fires=(fires(130.0, instance="a1", value=0),),
        silent=(55.0, 110.0),
    ),
    Case(
        alert="OutriderAlertmanagerDown",
        name="Prometheus knows none",
        series={
            f"up{{{_ALERTMANAGER}}}": flat(1, 300),
            f"prometheus_notifications_alertmanagers_discovered{{{_PROMETHEUS}}}": then((1, 12), (0, 49)),
        },
        fires=(fires(130.0, instance="p1", value=0),),
        silent=(55.0, 110.0),
    ),
    Case(
        alert="OutriderAlertmanagerDown",
        name="a restart",
        series={
            f"up{{{_ALERTMANAGER}}}": then((1, 12), (0, 9), (1, 40)),
            f"prometheus_notifications_alertmanagers_discovered{{{_PROMETHEUS}}}": flat(1, 300),
        },
        silent=(90.0, 130.0, 240.0),
    ),
    Case(
        alert="OutriderPrometheusDown",
        name="the other one of a pair does not answer",
        series={
            'up{job="prometheus",instance="p2"}': then((1, 12), (0, 49)),
            f"up{{{_PROMETHEUS}}}": flat(1, 300),
        },
        fires=(fires(130.0, instance="p2", value=0),),
        silent=(55.0, 110.0),
    ),
    Case(
        alert="OutriderPrometheusDown",
        name="a restart of the other one",
        series={
            'up{job="prometheus",instance="p2"}': then((1, 12), (0, 9), (1, 40)),
            'up{job="elsewhere",instance="x"}': flat(0, 300),
        },
        silent=(90.0, 130.0, 240.0),
    ),
    Case(
        alert="Watchdog",
        name="always",
        severity="none",
        series={'up{job="prometheus"}': "1x20"},
        fires=(fires(0.0, value=1, cluster="demo"), fires(60.0)),
        alone=True,
    ),
    Case(
        alert="Watchdog",
        name="Prometheus stores nothing for a minute",
        severity="none",
        series={"outrider:servers_expected": "3 _x11 3"},
        fires=(fires(40.0), fires(60.0)),
        silent=(50.0,),
        alone=True,
    ),
)

NUMBERS = {
    "OutriderRulesFailing": {"patience": 20.0, "share": 0.1},
    "OutriderNotificationsFailing": {"failures": 3.0},
}
"""The numbers of the alerts for which these cases are written, so that they hold at any default."""
