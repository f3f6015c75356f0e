"""Generated files that go through a Nomad `template` block."""

import random

import pytest

from agent.client.template.parser import Parser, TemplateError
from agent.client.template.render import render
from compose.install.builder.generate import artefacts
from compose.install.builder.nomad_templates import literal
from compose.settings.file import parse_settings

SETTINGS = """\
cluster: demo
servers: [{name: s1, address: "127.0.0.1:4646"}]
receivers: [{name: chat, slack: {api_url_file: /etc/slack-url, channel: "#alerts"}}]
"""


def rendered(template):
    return render(Parser(template), {}, strict=True)


def test_the_templates_render_to_the_generated_files():
    """The rule file itself fails as a template."""
    files = artefacts(parse_settings(SETTINGS))

    assert files["rules/nomad.yml"] == rendered(files["nomad-templates/rules.yml.tpl"])
    assert files["outrider.tmpl"] == rendered(files["nomad-templates/outrider.tmpl.tpl"])
    assert files["alertmanager.yml"] == rendered(files["nomad-templates/alertmanager.yml.tpl"])
    with pytest.raises(TemplateError):
        rendered(files["rules/nomad.yml"])


def test_any_text_survives_a_template_and_hcl():
    """HCL and Terraform would interpolate `${` and `%{`."""
    for seed in range(2000):
        draw = random.Random(seed)
        text = "".join(draw.choices('{{{}}$%- "\\\n`aé', k=draw.randrange(14)))

        template = literal(text)

        assert text == rendered(template), f"seed {seed}"
        assert "${" not in template, f"seed {seed}"
        assert "%{" not in template, f"seed {seed}"
