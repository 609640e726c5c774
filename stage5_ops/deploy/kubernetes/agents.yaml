# Agents. Each has a stable id, and a volume that stores results until they are reported.
apiVersion: v1
kind: Service
metadata:
  name: dts-agent
  labels: {app.kubernetes.io/name: dts-agent}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: dts-agent}
  ports:
    - {name: figures, port: 9464, targetPort: figures}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dts-agent
  labels: {app.kubernetes.io/name: dts-agent}
spec:
  serviceName: dts-agent
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app.kubernetes.io/name: dts-agent}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dts-agent}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: dts-agent}}
      # A stop waits for running tasks. Kubernetes needs a limit, after which it kills them.
      terminationGracePeriodSeconds: 86400
      containers:
        - name: agent
          image: dts
          args: [agent]
          env:
            - name: DTS_AGENT
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: DTS_METRICS_ADVERTISE, value: "$(POD_IP):9464"}
            # Change it together with the memory limit below, which allows about 500 MiB for each slot.
            - {name: DTS_SLOTS, value: "4"}
          envFrom:
            - configMapRef: {name: dts-settings}
            - secretRef: {name: dts-secrets}
          ports:
            - {name: figures, containerPort: 9464}
          # There is no liveness probe. If an agent hangs, its parent process, the fence, kills its tasks and restarts it.
          # Killing the container would also kill the fence.
          # At its start, the agent waits for Redis before it answers, so this probe is patient.
          startupProbe:
            httpGet: {path: /healthz, port: figures}
            periodSeconds: 5
            failureThreshold: 120
          readinessProbe:
            httpGet: {path: /healthz, port: figures}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          resources:
            # Enough for four tasks at once, because they run in this container. When one task exceeds the limit, the
            # whole container is killed, unless the node's kubelet has `singleProcessOOMKill: true` (Kubernetes 1.32).
            # The agent logs a warning on other nodes. See stage5_ops/deploy/README.md.
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: scratch, mountPath: /tmp}
            - {name: home, mountPath: /var/lib/dts}
      volumes:
        - name: scratch
          emptyDir: {}
  volumeClaimTemplates:
    - metadata: {name: home}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
