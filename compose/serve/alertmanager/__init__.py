"""`outrider serve` sends the alerts of its incidents to every Alertmanager.

`posting` turns the news of the incidents into posts. Each Alertmanager has one `sender`, which sends the posts that its
`holdings` lack.
"""
