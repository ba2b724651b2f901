apiVersion: v2
name: quorate
description: One party's replica of a Quorate cluster, or a whole cluster
version: 0.10.0
appVersion: 0.10.0
# Needed for the pod index label.
kubeVersion: ">=1.28.0-0"
