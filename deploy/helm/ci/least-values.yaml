# One node alone, without all that can be left out.
replicaCount: 1
security: {insecure: true}
removeMembers: false
podSecurityContext: {fsGroup: null}
networkPolicy: {enabled: false}
podDisruptionBudget: {enabled: false}
executor: {enabled: false}
