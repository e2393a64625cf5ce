apiVersion: v2
name: quartermaster
description: A high-availability license server
type: application
version: 0.16.0
appVersion: 0.16.0
kubeVersion: ">=1.25.0-0"
