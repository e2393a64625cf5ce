{{/*
The retention that fits a claim, in bytes, or nothing if the default of 64 GiB fits. A tenth of the claim and 1 GiB are
left for the file system, the Raft log and the node's reserve.
*/}}
{{- define "quartermaster.retentionBytes" -}}
{{- $size := toString .Values.storage.size }}
{{- $unit := regexFind "[A-Za-z]+$" $size }}
{{- $bytes := trimSuffix $unit $size | float64 }}
{{- range until (index (dict "K" 1 "M" 2 "G" 3 "T" 4 "P" 5 "E" 6) (trunc 1 $unit | upper) | default 0) }}
{{- $bytes = mulf $bytes (hasSuffix "i" $unit | ternary 1024 1000) }}
{{- end }}
{{- $fits := maxf (subf (mulf $bytes 0.9) 1073741824) (divf $bytes 4) 67108864 }}
{{- if lt $fits 68719476736.0 }}{{ int64 $fits }}{{ end }}
{{- end }}

{{/* Not empty if the given setting is a table or a list of tables, which an environment variable cannot hold. */}}
{{- define "quartermaster.isTable" -}}
{{- if kindIs "map" . }}true
{{- else if kindIs "slice" . }}{{ range . }}{{ include "quartermaster.isTable" . }}{{ end }}
{{- end }}
{{- end }}

{{/* A value in TOML. `toToml` would write every number as a float. */}}
{{- define "quartermaster.tomlValue" -}}
{{- $parts := list }}
{{- if kindIs "map" . }}
{{- range $name, $value := . }}
{{- if not (kindIs "invalid" $value) }}
{{- $parts = append $parts (printf "%s = %s" (toJson $name) (include "quartermaster.tomlValue" $value)) }}
{{- end }}
{{- end }}
{{- printf "{ %s }" (join ", " $parts) }}
{{- else if kindIs "slice" . }}
{{- range . }}{{ $parts = append $parts (include "quartermaster.tomlValue" .) }}{{ end }}
{{- printf "[%s]" (join ", " $parts) }}
{{- else }}
{{- toJson . }}
{{- end }}
{{- end }}

{{/* The node's configuration file, with the settings that are tables. Empty if there are none. */}}
{{- define "quartermaster.configFile" -}}
{{- range $name, $value := .Values.settings }}
{{- if include "quartermaster.isTable" $value }}
{{- if $.Values.settings.config }}
{{- fail (printf "settings.%s cannot be combined with settings.config: move it into that file" $name) }}
{{- end }}
{{- printf "%s = %s\n" $name (include "quartermaster.tomlValue" $value) }}
{{- end }}
{{- end }}
{{- end }}

{{/* All other settings. They are environment variables, because those of the image would override a file. */}}
{{- define "quartermaster.settingsEnv" -}}
{{- $settings := dict "initial_retention_bytes" (include "quartermaster.retentionBytes" .) }}
{{- $settings = merge $settings (dict "listen" "[::]:8089" "peer_listen" "[::]:8090" "metrics_listen" "[::]:8091") }}
{{- range $name, $value := .Values.settings }}
{{- if not (or (kindIs "invalid" $value) (include "quartermaster.isTable" $value)) }}
{{- /* Helm parses numbers as floats, and would print a million as 1e+06. */}}
{{- $_ := set $settings $name (kindIs "float64" $value | ternary (toJson $value) $value | join ",") }}
{{- end }}
{{- end }}
{{- range $name, $value := $settings }}
{{- if $value }}
- { name: QUARTERMASTER_{{ upper $name }}, value: {{ quote $value }} }
{{- end }}
{{- end }}
{{- end }}
