# Pipelines, loops and helpers.
job "template-language" {
  type = "batch"
  group "g" {
    task "t" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "cat local/out; stat -c %a local/out"]
      }
      template {
        destination = "local/out"
        perms       = "600"
        data        = <<EOT
{{/* nothing */ -}}
{{ env "NOMAD_JOB_NAME" | toUpper }} {{ env "meta.rack" }} {{ envOrDefault "NONE" "usual" }}
{{ range $i, $w := "a,b,c" | split "," }}{{ if $i }}, {{ end }}{{ printf "%d=%q" $i $w }}{{ end }}
{{ $n := 0 }}{{ range loop 5 }}{{ if eq . 3 }}{{ break }}{{ end }}{{ $n = add $n . }}{{ end }}{{ $n }} {{ 7 | subtract 2 }} {{ 7 | divide 2 }}
{{ with parseJSON `{"a": {"b": [1, true]}}` }}{{ .a.b }} {{ index .a.b 0 }} {{ . | toJSON }} {{ .none }}{{ end }}
{{ define "x" }}<{{ . }}>{{ end }}{{ template "x" "y" }} {{ if and (gt 2 1) (not true) }}no{{ else if or "" 1 }}yes{{ end }}
{{ "a-b" | regexReplaceAll "(.)-(.)" "$2-$1" }} {{ "hi" | base64Encode }} {{ "x.y" | replaceAll "." "_" }} {{ len "é" }} {{ "<a>" | toJSON }}
EOT
      }
    }
  }
}
