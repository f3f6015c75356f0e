"""Records how a real Nomad renders generated templates: `python -m tests.agent.sequences.record NOMAD [COUNT]`."""

import json
import random
import sys
from pathlib import Path

from tests.agent.jobs.stage import stage
from tests.agent.sequences import templates
from tests.agent.sequences.probes import Prober

RECORDED = Path(__file__).with_name("rendered.json")
_IN_A_JOB = 150


def main(nomad, count=1500):
    """Write each line with Nomad's text."""
    rng, texts = random.Random(0), {}
    lines = sorted({templates.line(rng) for _ in range(int(count))})
    with stage(nomad, acl=True) as agent:
        prober = Prober(agent, nomad, Path(__file__).parent)
        for at in range(0, len(lines), _IN_A_JOB):
            found = prober.run(f"lines-{at}", lines=lines[at : at + _IN_A_JOB])
            print(found.get("failure", "."))
            texts |= {each: found[each] for each in lines if each in found}
    RECORDED.write_text(json.dumps(texts, indent=0, ensure_ascii=False) + "\n")
    return len(texts) < len(lines)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
