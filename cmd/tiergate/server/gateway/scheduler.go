// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import "github.com/prometheus/client_golang/prometheus"

// reportScheduler logs the number of event loops, and shows in the log and as a metric whether each
// measure on Go's scheduler is in effect. The loops must have started.
func (g *Gateway) reportScheduler() {
	tuning := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Namespace: "tiergate", Name: "scheduler_tuning",
		Help: "Whether a tuning of Go's scheduler is in effect: 1 or 0. See runtime.scheduler_tuning.",
	}, []string{"measure"})
	fields := []any{"event_loops", g.server.Loops()}
	report := func(measure string, inEffect bool) {
		fields = append(fields, measure, inEffect)
		series := tuning.WithLabelValues(measure)
		if inEffect {
			series.Set(1)
		}
	}
	report("slow_sysmon", g.scheduler.NoSlowSysmon == nil)
	report("yield", g.server.Yields())
	report("follow_need", g.server.FollowsNeed())
	if why := g.scheduler.NoSlowSysmon; why != nil {
		fields = append(fields, "reason", why.Error())
	}
	g.metrics.MustRegister(tuning)
	g.log.Info("event loops are running", fields...)
}
